/** The translation of mosquitto-go-auth's options and files, without a running broker. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { pbkdf2Sync } from "node:crypto";
import { isPassword, readHash } from "../../src/passwords/hash.ts";
import { translated } from "./translated.ts";

const HTTP = ["host auth.example", "port 8443", "getuser_uri /user", "aclcheck_uri /acl"]
  .map((option) => `http_${option}`);

function moved(options: string[], files = {}, more = "") {
  const lines = options.map((option) => `auth_opt_${option}\n`).join("");
  const conf = `listener 1883\nauth_plugin /mosquitto/go-auth.so\n${lines}${more}`;
  return translated({ "mosquitto.conf": conf, ...files });
}

function digest(salt: string | Uint8Array, algorithm = "sha512", bytes = 64): string {
  return pbkdf2Sync("password", salt, 9, bytes, algorithm).toString("base64");
}

const HASH = `PBKDF2$sha512$9$${btoa("salt")}$${digest("salt")}`;

/** Returns the users of the new password file who log in with the password `password`. */
async function admitted(text: string | undefined): Promise<string[]> {
  const users = [];
  for (const [user, written] of text!.trim().split("\n").map((line) => line.split(":"))) {
    const hash = readHash(written);
    assert.ok(!("fault" in hash));
    if (await isPassword(hash, Buffer.from("password"))) users.push(user);
  }
  return users;
}

Deno.test("the HTTP options of mosquitto-go-auth become broker.auth.http", () => {
  const { broker, said, acl } = moved(
    [
      "backends http, redis",
      ...HTTP,
      "http_superuser_uri /super",
      "disable_superuser true",
      "http_with_tls true",
      "http_params_mode form",
      "http_response_mode json",
      "http_method GET",
      "http_timeout 90",
      "cache true",
      "auth_cache_seconds 10",
      "acl_jitter_seconds 3",
      "redis_password hunter2",
    ],
    {},
    "allow_anonymous true",
  );
  assert.deepEqual(broker.auth.http, {
    dialect: "go-auth",
    url: "https://auth.example:8443/user",
    acl_url: "https://auth.example:8443/acl",
    format: "form",
    response: "json",
    timeout: "60s",
    cache_time: "10s",
    acl_cache_time: "30s",
    cache_jitter: "3s",
  });
  assert.deepEqual(broker.mqtt.listen.tcp, [
    { name: "tcp-1883", address: ":1883", allow_anonymous: false },
  ]);
  assert.deepEqual([broker.mqtt.acl_file, acl.users], ["/new/acl.yaml", { "*": [] }]);
  for (const part of ['"redis", which is not', "did not verify", "at most 60", "no anonymous"]) {
    assert.ok(said.includes(part), `${part} in ${said}`);
  }
  assert.doesNotMatch(said, /hunter2/);
});

Deno.test("the plugin's default response mode is written, because the broker's is stricter", () => {
  assert.equal(moved(["backends http", ...HTTP]).broker.auth.http.response, "status");
});

Deno.test("back ends that are not translated, or lack an address, admit nobody", async () => {
  for (
    const options of [
      ["backends jwt"],
      ["backends http"],
      ["backends http", ...HTTP, "http_host a@b"],
    ]
  ) {
    const { broker, said, text } = moved(options);
    assert.equal(broker.auth, undefined);
    assert.deepEqual(await admitted(text("users.passwd")), []);
    assert.match(said, /conf:3: auth_opt_backends has .* (is|are) refused/);
  }
});

Deno.test("every hash that the plugin accepted keeps working, but for bcrypt, which is named", async () => {
  const files = ["backends files", "files_password_path pw"];
  const unpadded = (text: string) => text.replaceAll("=", "");
  const argon =
    "$argon2id$v=19$m=256,t=2,p=2$c29tZXNhbHQ$bQk8UB/VmZZF4Oo79iDXuL5/0ttZwg2f/5U52iv1cDc";
  const pw = [
    `ann:${HASH}`,
    `bob:PBKDF2$sha256$9$${btoa("salt")}$${digest("salt", "sha256", 32)}`,
    `zoë:$pbkdf2-sha512$i=9,l=64$${unpadded(btoa("salt"))}$${unpadded(digest("salt"))}`,
    `argon:${argon}`,
    `old:${HASH}`,
    "old:$2a$10$abcdefghijklmnopqrstuv",
    `48:e1:${HASH}`,
  ].join("\r\n");
  const usual = moved(files, { pw });
  assert.deepEqual(await admitted(usual.text("users.passwd")), ["ann", "bob", "zoë"]);
  assert.match(usual.said, /pw:4: the line of "argon" .* refused it too/);
  assert.match(usual.said, /pw:6: the line of "old" is left out: it has a bcrypt hash/);
  const own = moved([...files, "hasher pbkdf2", "files_hasher argon2id"], { pw });
  assert.deepEqual(await admitted(own.text("users.passwd")), ["argon"]);

  const salt = Buffer.of(0xff, 0x41, 0xc3);
  const raw = Buffer.concat([
    Buffer.from("ann:PBKDF2$sha512$9$"),
    salt,
    Buffer.from(`$${digest(salt)}`),
  ]);
  const plain = moved([...files, "hasher_salt_encoding utf-8"], { pw: raw });
  assert.deepEqual(await admitted(plain.text("users.passwd")), ["ann"]);
});

Deno.test("without an ACL file, files grants everything only as the sole back end", () => {
  const options = ["files_password_path pw", ...HTTP];
  const usersOf = (...more: string[]) =>
    moved([...options, ...more], { pw: `ann:${HASH}` }).acl.users;
  assert.deepEqual(usersOf("backends files"), { "*": ["everything"] });
  assert.deepEqual(usersOf("backends files", "files_register user"), { "*": [] });
  assert.deepEqual(usersOf("backends files,http"), { "*": [] });
});

Deno.test("the plugin's ACL file is read in its own dialect, and prefixes are kept apart", async () => {
  const { acl, text } = moved(
    [
      "backends files,redis",
      "files_password_path pw",
      "files_acl_path acl",
      "check_prefix true",
      "prefixes f,r",
    ],
    {
      pw: `ann:${HASH}\nr_bob:${HASH}\n`,
      acl:
        "topic read all/%u\nuser ann\ntopic a/#\ntopic deny a/key\ntopic subscribe b\nuser eve\ntopic #",
    },
  );
  assert.deepEqual(await admitted(text("users.passwd")), ["ann"]);
  assert.deepEqual(acl.users, { "*": ["patterns"], ann: ["user-ann", "patterns"], "r_*": [] });
  assert.deepEqual(acl.roles, {
    patterns: [{ topic: "all/%u", allow: ["read"] }],
    "user-ann": [
      { topic: "a/#", allow: ["read", "write"] },
      { topic: "a/key", deny: ["read", "write"] },
    ],
  });
});

const ADD_ON = [
  "backends files,http",
  "files_password_path pw",
  "files_acl_path acl",
  "http_host 127.0.0.1",
  "http_port 80",
  "http_getuser_uri /authentication",
  "http_superuser_uri /superuser",
  "http_aclcheck_uri /acl",
];

Deno.test("Home Assistant's users get everything only if no file may have restricted them", () => {
  const pw = `homeassistant:${HASH}\naddons:${HASH}\nplug:${HASH}\n`;
  const acl = "user homeassistant\nuser addons\nuser plug\n";
  assert.deepEqual(moved(ADD_ON, { pw, acl }).acl.users.plug, ["everything"]);
  const restricted = moved(ADD_ON, { pw, acl: `${acl}topic a\n` });
  assert.deepEqual(restricted.acl.users.plug, ["user-plug"]);
  assert.deepEqual(moved(ADD_ON, { pw }).acl.users, { "*": [] });

  const partial = moved(ADD_ON, { pw, acl }, "include_dir not-copied");
  assert.deepEqual([partial.acl.users, partial.broker.auth], [{ "*": [] }, undefined]);
  assert.match(partial.said, /auth_plugin is not translated, because an included file/);
});

Deno.test("an acl_file beside the plugin grants nothing that mosquitto 2.1 left to the plugin", () => {
  const [options, files] = [["backends http", ...HTTP], { list: "user ann\ntopic a\n" }];
  const either = moved(options, files, "acl_file list");
  assert.deepEqual([either.acl.roles, either.broker.auth.http.acl_url], [{}, undefined]);
  assert.match(either.said, /acl_file .* neither grants.* add auth_opt_http_register user/);

  const older = moved([...options, "http_register user"], files, "acl_file list");
  assert.deepEqual(older.acl.users.ann, ["user-ann"]);

  const newer = moved(options, files, "plugin acl_file.so\nplugin_opt_acl_file list");
  assert.deepEqual(newer.acl.roles, {});
  assert.equal(newer.broker.auth.http.acl_url, "http://auth.example:8443/acl");
});

Deno.test("a PBKDF2 hash outside the plugin's own password file is named and left out", async () => {
  for (const lines of ["password_file pw", "auth_plugin auth-plug.so\nauth_opt_password_file pw"]) {
    const conf = `listener 1883\n${lines}`;
    const { said, text } = translated({ "mosquitto.conf": conf, pw: `ann:${HASH}` });
    assert.match(said, /pw:1: the line of "ann" is left out: .* set the password again/);
    assert.deepEqual(await admitted(text("users.passwd")), []);
  }
});
