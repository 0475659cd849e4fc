// SPDX-License-Identifier: Apache-2.0
// A temporary folder, daemons and a browser, for the page's test and benchmark. The first argument is the build folder.
import {execFileSync, spawn} from 'node:child_process';
import {once} from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import {setTimeout as sleep} from 'node:timers/promises';
import {chromium} from 'playwright-core';

export const PATIENCE_MS = Number(process.env.PATIENCE_MS ?? 120000);
export const build = path.resolve(process.argv[2]);
export const top = fs.mkdtempSync(`${os.tmpdir()}/drover-`);
const children = [];
process.on('SIGTERM', () => process.exit(143));
process.on('exit', () => {
  children.forEach(child => child.kill('SIGKILL'));
  fs.rmSync(top, {recursive: true, force: true, maxRetries: 5});
});

export const run = (program, ...words) => execFileSync(program, words, {encoding: 'utf8'}).trim();
export const sql = (file, statements) => run('sqlite3', '-cmd', '.timeout 60000', `${top}/${file}`, statements);
export const tokenOf = role => `${role}-0123456789abcdef`;

export async function until(condition) {
  for (const limit = Date.now() + PATIENCE_MS; Date.now() < limit; await sleep(50)) {
    const result = await condition();
    if (result) return result;
  }
  throw new Error(`never true: ${condition}`);
}

/** The process is killed when this one exits. */
export function start(program, ...words) {
  children.push(spawn(program, words, {stdio: ['ignore', 'ignore', 'pipe']}));
  return children.at(-1);
}

export async function startDaemon(port, ...options) {
  const access = options.includes('--tokens') ? [] : ['--allow-anonymous'];
  const child = start(`${build}/drover`, 'serve', '--data', `${top}/data`, '--listen', `127.0.0.1:${port}`, ...access, ...options);
  let log = '';
  child.stderr.on('data', text => (log += log.length < 1e5 ? text : ''));
  [, port] = await until(() => {
    if (child.exitCode !== null) throw new Error(log);
    return log.match(/serving.* port=(\d+) /);
  });
  const url = `http://127.0.0.1:${port}`;
  const ask = (route, body, role = 'admin') => fetch(url + route, {
    method: body ? 'POST' : 'GET',
    body: JSON.stringify(body),
    headers: {Authorization: `Bearer ${tokenOf(role)}`, 'Content-Type': 'application/json', Connection: 'close'},
  });
  async function json(route, body) {
    const response = await ask(route, body);
    if (!response.ok) throw new Error(`${route}: ${await response.text()}`);
    return response.json();
  }
  const stop = async signal => child.kill(signal) && (await once(child, 'exit'))[0];
  await until(async () => (await ask('/readyz')).ok);
  return {url, port, pid: child.pid, ask, json, stop, log: () => log};
}

export const startBrowser = () => chromium.launch({
  executablePath: process.env.CHROMIUM ?? run('sh', '-c', 'command -v chromium'),
  args: ['--disable-gpu', '--disable-quic', '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
});

/** Makes a tenant "big" with one row in each of so many chunks, and returns the job that drops it. */
export function bigTenant(chunks) {
  const numbers = `generate_series(0, ${chunks - 1})`;
  run(`${build}/drover-sample`, `${top}/big`, '100', 'big');
  sql('big/cluster.db', `DELETE FROM drover_chunks WHERE name = 'orders';
    INSERT INTO drover_chunks SELECT 'big', 'orders', 's' || (value % 4 + 1),
      iif(value = 0, '[{"$min":1}]', json_array(value)),
      iif(value = ${chunks - 1}, '[{"$max":1}]', json_array(value + 1)) FROM ${numbers}`);
  for (const shard of [0, 1, 2, 3]) {
    sql(`big/s${shard + 1}.db`, `DELETE FROM "big.orders";
      INSERT INTO "big.orders"(customer) SELECT value FROM ${numbers} WHERE value % 4 = ${shard}`);
  }
  return {kind: 'tenant.drop', store: `sqlite:${top}/big/cluster.db`, database: 'big', collections: ['orders']};
}
