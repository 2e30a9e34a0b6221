/**
 * A further listener without TLS for /metrics and health checks only: what etcd has --listen-metrics-urls for.
 */
import type { RequestListener } from "node:http";
import type { Registry } from "prom-client";
import type { Backend } from "../gateway/backend.ts";
import { HttpEndpoints } from "../gateway/http-endpoints.ts";
import { httpHeaders } from "../gateway/http1-server.ts";
import type { Http1Socket } from "../gateway/http1-socket.ts";
import { DEFAULT_LIMITS } from "../gateway/limits.ts";
import { ServiceContext } from "../gateway/services/context.ts";
import { SmallListener } from "../gateway/small-listener.ts";

const CONNECTIONS_MAX = 100;

export function metricsListener(
  backend: Backend,
  registry: Registry,
  onFault?: (error: unknown) => void,
): SmallListener {
  const endpoints = new HttpEndpoints(new ServiceContext(backend, DEFAULT_LIMITS), registry);
  const onRequest: RequestListener = (request, response) => {
    const { method = "GET", url: target = "/" } = request;
    const socket = request.socket as unknown as Http1Socket;
    // A body in chunks of one byte would be kept at 200 bytes each.
    request.resume();
    void endpoints.handle({ method, target, asker: endpoints.askerOn(socket) }).then((answer) =>
      // All who wait for one page would else be answered in one step.
      socket.inTurn(() => {
        response.writeHead(answer.status, httpHeaders(answer));
        response.end(method === "HEAD" ? undefined : answer.body);
      }),
    );
  };
  return new SmallListener(CONNECTIONS_MAX, onRequest, onFault);
}
