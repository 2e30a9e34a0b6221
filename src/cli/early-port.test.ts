import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { EtcdClient } from "../client/etcd-client.ts";
import { EarlyPort } from "../gateway/early-port.ts";
import { Gateway } from "../gateway/gateway.ts";
import { rpcs } from "../gateway/messages/etcd-api.ts";
import { LocalBackend } from "../gateway/testing/local-backend.ts";
import { createAuthority, issueServerCertificate } from "../node/pki.ts";
import { freePorts } from "./free-ports.ts";

for (const scheme of ["http", "https"]) {
  test(`who connects by ${scheme} before the master has opened its state is served over that connection`, async (context) => {
    const authority = await createAuthority("test");
    const { key, cert } = await issueServerCertificate(authority, { commonName: "m", hosts: [] });
    const tls =
      scheme === "http"
        ? undefined
        : { key: Buffer.from(key), cert: Buffer.from(cert), requireClientCert: false };
    const listen = { host: "127.0.0.1", port: (await freePorts(1))[0]! };
    const early = await EarlyPort.take(listen.host, listen.port);
    assert.equal(await EarlyPort.take(listen.host, listen.port), undefined);
    const client = new EtcdClient(`${scheme}://127.0.0.1:${listen.port}`, { ca: authority.cert }, 60_000);
    const gateway = new Gateway({ backend: new LocalBackend({}), listen, tls });
    context.after(() => gateway.close());
    const put = client.call(rpcs.put, { key: "a", value: "1" });
    await sleep(100);
    gateway.hold(true);
    await gateway.listen(early);
    assert.equal(await Promise.race([put, sleep(100, "waits")]), "waits");
    gateway.hold(false);
    await put;
  });
}
