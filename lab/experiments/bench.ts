/** A cluster that is started when it is needed, and anew where a flood has left it unfit for the next. */
import { type CoursePlan, followCourse } from "./course.ts";
import { isWholeKmmr } from "./limits.ts";
import { measurePoint, type Step } from "./measure.ts";
import type { Course, Point, Scenario } from "./results.ts";
import { type Cast, type Site, Stage } from "./stage.ts";

export interface BenchSite extends Site {
  /** Puts a problem on the page, and says whether the run fails by it. */
  readonly note: (problem: string, fails: boolean) => void;
}

export class Bench {
  readonly #note: BenchSite["note"];
  readonly #start: () => Promise<Stage>;
  #stage: Stage | undefined;
  #isPaused = false;

  constructor(site: BenchSite, cast: Cast, firstHost = 0) {
    this.#note = site.note;
    this.#start = () => Stage.start(site, cast, firstHost);
  }

  /** Tells of the point. What was not attacked is tried once more, and told of only then. */
  async measure(scenario: Scenario, step: Step, onPoint: (point: Point) => void): Promise<void> {
    for (const isLast of [false, true]) {
      const point = await this.#twice(scenario, (stage) => measurePoint(stage, step));
      if (point.isAttacked || point.settledMs === null || isLast) onPoint(point);
      if (point.settledMs === null) await this.stop();
      if (point.isAttacked) return;
    }
  }

  /** Follows a flood second by second. */
  follow(scenario: Scenario, plan: CoursePlan): Promise<Course> {
    return this.#twice(scenario, async (stage) => {
      const course = await followCourse(stage, plan);
      if ((await stage.settle()).settledMs === null) {
        const fails = isWholeKmmr(stage.cast);
        this.#note(`it was not at rest in time after ${plan.flood.name}, and was started anew`, fails);
        await this.stop();
      }
      return course;
    });
  }

  /** What fails is tried once more; throws where it fails again. */
  async #twice<T>(scenario: Scenario, use: (stage: Stage) => Promise<T>): Promise<T> {
    for (let isLast = false; ; isLast = true) {
      try {
        return await use(await this.#ready(scenario));
      } catch (error) {
        await this.stop();
        if (isLast) throw error;
        this.#note(`once more, with a new cluster: ${(error as Error).message}`, false);
      }
    }
  }

  /** Leaves the processors to another cluster until the next point. */
  pause(): void {
    this.#stage?.work.pause(true);
    this.#isPaused = this.#stage !== undefined;
  }

  async stop(): Promise<void> {
    const stage = this.#stage;
    this.#stage = undefined;
    this.#isPaused = false;
    await stage?.stop();
  }

  /** Starts it where need be, and goes on to the scenario. */
  ready(scenario: Scenario): Promise<Stage> {
    return this.#twice(scenario, async (stage) => stage);
  }

  async #ready(scenario: Scenario): Promise<Stage> {
    if (this.#stage !== undefined && this.#stage.scenario > scenario) await this.stop();
    this.#stage ??= await this.#start();
    if (this.#isPaused) {
      this.#isPaused = false;
      this.#stage.work.pause(false);
      await this.#stage.mustSettle();
    }
    await this.#stage.enter(scenario);
    return this.#stage;
  }
}
