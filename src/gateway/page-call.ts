/** One request for a page at the client port. Many wait for the same page, so each is counted, and answered in its client's turn. */
import type { CallSeat } from "../grpc/server/method.ts";
import { Errand, type Turns } from "../grpc/turns.ts";
import type { HttpEndpoints, HttpRequest, HttpResponse } from "./http-endpoints.ts";
import type { GatewayLimits } from "./limits.ts";

export interface PageContext {
  readonly endpoints: HttpEndpoints;
  /** How clients share the thread with each other and the rest. */
  readonly turns: Turns;
  readonly limits: GatewayLimits;
}

const TOO_MANY: HttpResponse = { status: 429, contentType: "text/plain", body: "too many requests\n" };

/**
 * Gives what has to be called once the request is over, answered or not.
 *
 * @param fail gets what `send` throws
 */
export function askPage(
  { endpoints, turns, limits }: PageContext,
  { memory: { client }, lane }: CallSeat,
  request: HttpRequest,
  send: (answer: HttpResponse) => void,
  fail: (error: unknown) => void,
): () => void {
  let isOver = false;
  let sending: Errand | undefined;
  const isTaken = client.pendingRequests < limits.pendingRequestsPerClientMax;
  if (isTaken) client.pendingRequests++;
  const over = (): void => {
    if (isTaken && !isOver) client.pendingRequests--;
    isOver = true;
    sending?.cancel();
  };
  const answered = isTaken ? endpoints.handle(request) : Promise.resolve(TOO_MANY);
  answered.then((answer) => {
    if (isOver) return;
    sending = new Errand(() => {
      try {
        send(answer);
      } catch (error) {
        fail(error);
      }
      return false;
    });
    turns.run(lane, sending.step);
  }, fail);
  return over;
}
