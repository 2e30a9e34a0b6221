import assert from "node:assert/strict";
import { generateKeyPairSync, type KeyObject } from "node:crypto";
import test from "node:test";
import { LocalBackend } from "../testing/local-backend.ts";
import { type JwtSettings, JwtTokens } from "./jwt.ts";
import { JWT_METHODS, type JwtMethod } from "./jwt-methods.ts";

const { auth } = new LocalBackend().store;
const alice = { name: "\xc3\xa4lice", authRevision: 7 };
const pem = (key: KeyObject) =>
  Buffer.from(key.export({ type: key.type === "private" ? "pkcs8" : "spki", format: "pem" }));

const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });

function pairOf(method: JwtMethod): { privateKey: KeyObject; publicKey: KeyObject } {
  if (method === "EdDSA") return generateKeyPairSync("ed25519");
  if (!method.startsWith("ES")) return rsa;
  const namedCurve = { ES256: "P-256", ES384: "P-384", ES512: "P-521" }[method as "ES256"];
  return generateKeyPairSync("ec", { namedCurve });
}

function settingsOf(method: JwtMethod): JwtSettings {
  if (method.startsWith("HS")) return { method, privateKey: Buffer.from("secret"), lifeSeconds: 60 };
  const { privateKey, publicKey } = pairOf(method);
  return { method, privateKey: pem(privateKey), publicKey: pem(publicKey), lifeSeconds: 60 };
}

test("tokens of every method are taken by whoever has the key, and no changed one is", () => {
  for (const method of JWT_METHODS) {
    const settings = settingsOf(method);
    const token = new JwtTokens(settings).issue(alice);
    const isSecret = method.startsWith("HS");
    const other = new JwtTokens(isSecret ? settings : { ...settings, privateKey: undefined });
    const { name, authRevision } = other.callerOf(token, auth)!;
    assert.deepEqual({ name, authRevision }, alice, method);
    const [head, body, signature] = token.split(".") as [string, string, string];
    const root = Buffer.from(JSON.stringify({ username: "root", revision: 7 })).toString("base64url");
    const none = Buffer.from('{"alg":"none"}').toString("base64url");
    for (const wrong of [
      `${head}.${root}.${signature}`,
      `${none}.${body}.`,
      `${none}.${body}.${signature}`,
      `${head}.${body}.`,
      `${head}.${body}`,
      `${token}.x`,
      `${token}!!`,
      `${token}=`,
      "",
    ]) {
      assert.equal(other.callerOf(wrong, auth), undefined, `${method} ${wrong}`);
    }
    if (!isSecret) assert.throws(() => other.issue(alice), /verify-only/);
  }
});

test("a secret is no public key: who knows that signs nothing with it", () => {
  const settings = settingsOf("RS256");
  const forger = new JwtTokens({ method: "HS256", privateKey: settings.publicKey, lifeSeconds: 60 });
  assert.equal(new JwtTokens(settings).callerOf(forger.issue(alice), auth), undefined);
});

test("a token ends with its time", () => {
  const settings = { ...settingsOf("HS256"), lifeSeconds: 0 };
  const tokens = new JwtTokens(settings);
  assert.equal(tokens.callerOf(tokens.issue(alice), auth), undefined);
});

test("keys that do not fit are refused before anything starts", () => {
  const [one, other] = [settingsOf("ES256"), settingsOf("ES384")];
  assert.throws(() => new JwtTokens({ ...one, publicKey: other.publicKey }), /not of one pair/);
  assert.throws(() => new JwtTokens({ ...one, method: "ES384" }), /needs a key of the kind secp384r1/);
  assert.throws(() => new JwtTokens({ ...one, method: "RS256" }), /needs a key of the kind rsa/);
  assert.throws(() => new JwtTokens({ method: "ES256", lifeSeconds: 1 }), /needs a private or a public key/);
});
