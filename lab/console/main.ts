/**
 * The page of the masters in a real browser, with a real cluster behind it: `npm run console:browser`. With
 * `-- --pictures FOLDER` it leaves a picture of each state there, for people to look at.
 */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { DemoLoad } from "../../src/cli/demo-load.ts";
import { readTlsFiles } from "../../src/cli/tls-files.ts";
import { EtcdClient } from "../../src/client/etcd-client.ts";
import { pageUrl, readToken } from "../../src/console/token.ts";
import { rpcs } from "../../src/gateway/messages/etcd-api.ts";
import { loadConfig } from "../../src/node/config.ts";
import { startKmmr } from "../clusters/kmmr.ts";
import { leaderOf } from "../clusters/leader.ts";
import { metricOf } from "../clusters/metrics-page.ts";
import { temporaryFolder } from "../clusters/processes.ts";
import { findChromium, launchChromium } from "./browser.ts";

/** The machine may be busy: a page that is slow is not wrong. */
const PATIENCE_MS = 60_000;
/** In a second: a flood has 10,000 questions, the load 20 writes. */
const FLOOD_SIZE_BYTES = 50_000;
const DESKTOP: BrowserContextOptions = { viewport: { width: 1280, height: 900 } };
const PHONE: BrowserContextOptions = { viewport: { width: 390, height: 844 }, deviceScaleFactor: 2 };
/** Looks for what keeps people from using a page: contrast, names, roles, order. */
const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

const { values: options } = parseArgs({ options: { pictures: { type: "string" } } });
const executable = findChromium();
if (executable === undefined) {
  console.error("there is no chromium on the PATH: install it, as with apt-get install chromium");
  process.exit(2);
}

describe("the page in a browser", () => {
  let cluster: Awaited<ReturnType<typeof startKmmr>>;
  let load: DemoLoad;
  let browser: Browser;
  let page: Page;
  /** What the browser complains of: errors of scripts, and whatever the page's policy has refused. */
  const complaints: string[] = [];

  async function open(url: string, how: BrowserContextOptions): Promise<Page> {
    const opened = await browser.newPage(how);
    opened.setDefaultTimeout(PATIENCE_MS);
    opened.on("pageerror", (error) => complaints.push(error.message));
    opened.on("console", (message) => {
      if (message.type() === "error") complaints.push(message.text());
    });
    await opened.goto(url);
    return opened;
  }

  /** Waits until the headline is so. */
  async function headline(of: Page, text: string): Promise<void> {
    await of.locator("#headline", { hasText: text }).waitFor();
  }

  /** Waits until the demo has answered a button so. */
  const said = (text: string) => page.locator("#said", { hasText: text }).waitFor();

  /** The master's place on the page, by its name. */
  const card = (name: string) =>
    page.locator("#masters > li", { has: page.getByRole("heading", { name, exact: true }) });
  const button = (master: string, name: string) => card(master).getByRole("button", { name, exact: true });

  /** Waits for a second in which m1 sends m2 more than the demo's load makes anybody send, or no more. */
  async function untilFlooding(is: boolean): Promise<void> {
    const received = () =>
      metricOf(cluster, cluster.members[1]!, 'etcd_network_peer_received_bytes_total{From="m1"}');
    for (const endMs = performance.now() + PATIENCE_MS; ;) {
      const before = await received();
      await sleep(1_000);
      const sizeBytes = (await received()) - before;
      if (is ? sizeBytes > FLOOD_SIZE_BYTES : sizeBytes < FLOOD_SIZE_BYTES) return;
      assert.ok(performance.now() < endMs, `m1 sends ${sizeBytes} bytes a second`);
    }
  }

  /** In light and dark: nothing keeps people from using it, and nothing is wider than the screen. */
  async function judge(name: string): Promise<void> {
    for (const [device, how] of Object.entries({ desktop: DESKTOP, phone: PHONE })) {
      for (const colorScheme of ["light", "dark"] as const) {
        const seen = await open(cluster.page, { ...how, colorScheme });
        await seen.locator("#masters > li").first().waitFor();
        await seen.evaluate(AXE);
        const found = await seen.evaluate(
          "axe.run().then(({ violations }) => violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => id + ' ' + html)))",
        );
        assert.deepEqual(found, [], `${name}, ${device}, ${colorScheme}`);
        assert.equal(await seen.evaluate("document.documentElement.scrollWidth <= innerWidth"), true, device);
        if (options.pictures !== undefined) {
          mkdirSync(options.pictures, { recursive: true });
          await seen.screenshot({
            path: join(options.pictures, `${name}-${device}-${colorScheme}.png`),
            fullPage: true,
          });
        }
        await seen.close();
      }
    }
  }

  before(async () => {
    cluster = await startKmmr({ members: 4, clientTls: true, folder: temporaryFolder() });
    load = new DemoLoad(cluster.members, readTlsFiles(cluster.tls!));
    browser = await launchChromium(executable);
    page = await open(cluster.page, DESKTOP);
  });
  after(async () => {
    load?.stop();
    await browser?.close();
    await cluster?.stop();
  });

  test("a calm cluster", async () => {
    await headline(page, "All four masters agree.");
    await judge("calm");
  });

  test("writes and waits are drawn over time, and their numbers can be read", async () => {
    for (const id of ["writes", "waits"]) {
      // The plot is 100 high, and a second is 1 wide: some seconds of the load, above the ground.
      const isDrawn = `(() => {
        const line = document.querySelector("#${id} path.line");
        const { width, y } = line.getBBox();
        return width >= 3 && y < 99 && getComputedStyle(line).stroke !== "none";
      })()`;
      // The page's policy refuses what waitForFunction does with a text.
      for (const endMs = performance.now() + PATIENCE_MS; !(await page.evaluate(isDrawn)); await sleep(250)) {
        assert.ok(performance.now() < endMs, `no line of ${id}`);
      }
      await page.locator(`#${id} output`, { hasText: /[1-9]/ }).waitFor();
      await page.locator(`#${id} .plot`).press("ArrowLeft");
      await page.locator(`#${id} .plot[aria-valuetext$=", 1 s ago"]`).waitFor();
    }
  });

  test("the history of a key names the master, and shows as text what others would run", async () => {
    const key = "/a/<img src=x onerror=alert(1)>";
    const value = "<script>document.title = 'owned'</script>";
    const { clientUrl, name } = cluster.members[1]!;
    const client = new EtcdClient(clientUrl, readTlsFiles(cluster.tls!), PATIENCE_MS);
    await client.call(rpcs.put, { key, value });
    client.close();
    await page.getByLabel("Key", { exact: true }).fill(key);
    await page.keyboard.press("Enter");
    await page.locator("#versions td", { hasText: value }).waitFor();
    assert.equal(await page.locator("#versions td").nth(1).textContent(), name);
    assert.equal(await page.locator("#versions img, #versions script").count(), 0);
  });

  test("a master is killed by keyboard, the page looks through another one, and the master comes back", async () => {
    const seenBy = await page.getByLabel("as seen by").inputValue();
    await button(seenBy, "Kill").focus();
    await page.keyboard.press("Enter");
    await headline(page, "Three of four masters agree.");
    assert.notEqual(await page.getByLabel("as seen by").inputValue(), seenBy);
    await card(seenBy)
      .getByText(/silent for/)
      .waitFor();
    await judge("killed");
    await button(seenBy, "Start").click();
    await headline(page, "All four masters agree.");
  });

  test("a new leader leads by the votes of the three that are left", async () => {
    const elected = page.locator("#elected");
    const before = (await leaderOf(cluster))!.name;
    await button(before, "Kill").click();
    await headline(page, "Three of four masters agree.");
    const voters = cluster.members.map(({ name }) => name).filter((name) => name !== before);
    const votes = `leads by the signed votes of ${voters[0]}, ${voters[1]} and ${voters[2]} (regency`;
    await elected.filter({ hasText: votes }).waitFor();
    const leader = (await leaderOf(cluster))!.name;
    await elected.filter({ hasText: `${leader} ${votes}` }).waitFor();
    for (const name of voters)
      await card(name)
        .getByText(name === leader ? "leads" : `voted for ${leader}`, { exact: true })
        .waitFor();
    assert.equal(await card(before).getByText("voted for").count(), 0);
    await button(before, "Start").click();
    await headline(page, "All four masters agree.");
  });

  test("a master whose database is changed under it says that it has mended it", async () => {
    await page.getByLabel("as seen by").selectOption("m4");
    await button("m4", "Corrupt").click();
    await said("m4 has another value on its disk");
    await page.locator("#happenings li", { hasText: /m4 has mended its data: .*demo\/replicas/ }).waitFor();
    await headline(page, "All four masters agree.");
  });

  test("a master that floods is made honest again by healing it", async () => {
    await untilFlooding(false);
    await button("m1", "Flood").click();
    await said("m1 lies from now on: it floods");
    await untilFlooding(true);
    await button("m1", "Heal").click();
    await said("m1 serves after");
    await untilFlooding(false);
    await headline(page, "All four masters agree.");
  });

  test("the leader's page says who is slow to vote", async () => {
    const leader = (await leaderOf(cluster))!;
    const { name } = cluster.members.find((member) => member !== leader)!;
    await page.getByLabel("as seen by").selectOption(leader.name);
    await button(name, "Ways to lie").click();
    await page.locator(`#${name}-lie`).getByRole("button", { name: "late-votes" }).click();
    await said(`${name} lies from now on`);
    await page.keyboard.press("Escape");
    await card(name)
      .getByText("slow to vote")
      .waitFor({ timeout: 2 * PATIENCE_MS });
    assert.equal(await page.locator("#masters").getByText("slow to vote").count(), 1);
    if (options.pictures !== undefined) await page.screenshot({ path: join(options.pictures, "slow.png") });
    await button(name, "Heal").click();
    await said(`${name} serves after`);
    await headline(page, "All four masters agree.");
  });

  test("a master whose signatures are bad is suspected, and the page says why", async () => {
    await page.getByLabel("as seen by").selectOption("m4");
    await button("m1", "Ways to lie").click();
    await page.locator("#m1-lie").getByRole("button", { name: "bad-accepts" }).click();
    await said("m1 lies from now on: it signs what it accepts wrongly");
    await page.keyboard.press("Escape");
    // Without m2 no certificate can be made without m1, and its signatures are looked at.
    await button("m2", "Kill").click();
    for (const text of [
      "suspected: each of its signatures is checked",
      "bad signature on a counted ACCEPT",
    ]) {
      await card("m1").locator(".doubts li", { hasText: text }).waitFor({ state: "attached" });
    }
    assert.equal(await card("m3").getByText("suspected").count(), 0);
    await button("m2", "Start").click();
    await said("m2 serves after");
    await button("m1", "Heal").click();
    await said("m1 serves after");
    await headline(page, "All four masters agree.");
  });

  test("a master that lies is caught, and both statements that it signed can be seen", async () => {
    await button("m3", "Ways to lie").click();
    await page.locator("#m3-lie").getByRole("button", { name: "two-stories" }).click();
    await headline(page, "m3 was caught lying.");
    await page.getByText("Show what it signed").first().click();
    // They are fetched now.
    await page.locator(".statement mark").nth(1).waitFor({ state: "attached" });
    const marked = await page.locator(".statement mark").allTextContents();
    assert.ok(marked.length >= 2 && marked[0] !== marked[1], String(marked));
    await judge("caught");
  });

  test("a master's own page opens with its token only, and has no buttons", async () => {
    const { dataDir } = cluster.members[0]!;
    const { listen } = loadConfig(join(dirname(dataDir), "kmmr.yaml")).console;
    const token = readToken(dataDir)!;
    const own = await open(pageUrl(listen!, "x".repeat(22)), DESKTOP);
    await own.getByLabel("Token").fill(token);
    // The refusal is what the browser has complained of.
    assert.match(complaints.splice(0).join("\n"), /^.*401.*$/);
    await own.keyboard.press("Enter");
    await own.getByText("as m1 sees it").waitFor();
    assert.equal(await own.locator("#masters button").count(), 0);
    await own.close();
  });

  test("the browser had nothing to complain of", () => assert.deepEqual(complaints, []));
});
