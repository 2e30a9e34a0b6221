/**
 * A further listener without TLS for /metrics and health checks only: what etcd has --listen-metrics-urls for.
 */
import type { Registry } from "prom-client";
import type { Backend } from "../gateway/backend.ts";
import { HttpEndpoints } from "../gateway/http-endpoints.ts";
import { DEFAULT_LIMITS } from "../gateway/limits.ts";
import { ServiceContext } from "../gateway/services/context.ts";
import { SmallListener } from "../gateway/small-listener.ts";

const CONNECTIONS_MAX = 100;

export function metricsListener(backend: Backend, registry: Registry): SmallListener {
  const endpoints = new HttpEndpoints(new ServiceContext(backend, DEFAULT_LIMITS), registry);
  return new SmallListener(CONNECTIONS_MAX, (request, response) => {
    const { method = "GET", url: target = "/", socket } = request;
    endpoints.handle({ method, target, asker: endpoints.askerOn(socket) }).then((answer) => {
      if (answer.allow !== undefined) response.setHeader("allow", answer.allow);
      response.writeHead(answer.status, { "content-type": answer.contentType });
      response.end(request.method === "HEAD" ? undefined : answer.body);
    });
  });
}
