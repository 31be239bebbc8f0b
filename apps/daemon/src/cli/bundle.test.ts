import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bundleDaemon } from '../../bundle-daemon.mjs';
import { bundleOptions } from '../../bundle-options.mjs';
import { startTestStore } from '../host/testing/test-store';

const TIMEOUT_MS = 60_000;

const bundled: { directory: string; program: string; inputs: readonly string[] } = { directory: '', program: '', inputs: [] };

beforeAll(async () => {
  bundled.directory = await mkdtemp(join(tmpdir(), 'quorate-bundle-'));
  const { executable, inputs } = await bundleDaemon(bundled.directory);
  bundled.program = executable;
  bundled.inputs = inputs;
}, TIMEOUT_MS);
afterAll(() => rm(bundled.directory, { recursive: true, force: true }));

const run = (...args: readonly string[]) => promisify(execFile)(process.execPath, args, { env: {} });

describe('the bundle of the daemon', () => {
  it('holds the messages of zod in English alone', () => {
    const locales = bundled.inputs.filter((input) => input.includes('/zod/v4/locales/')).map((input) => input.split('/').at(-1));
    expect(locales.sort()).toEqual(['en.js', 'index.js']);
  });

  it('makes the plain schemas of zod once, and they accept and refuse what a new one would', { timeout: TIMEOUT_MS }, async () => {
    const contents = `
      import { z } from 'zod';
      const [count, named] = [() => z.number().int().nonnegative().nullable(), z.string().max(1).describe('one letter')];
      const accepted = [null, 1, -1, 0.5, ''].map((value) => count().safeParse(value).success);
      const kept = [z.string().safeParse('two').success, z.string().description ?? null, z.number().safeParse(0.5).success, named.safeParse('two').success];
      console.log(JSON.stringify([count() === count(), accepted, kept, z.string('no text').safeParse(1).error.issues[0].message]));`;
    const program = join(bundled.directory, 'schemas.mjs');
    await build({ ...bundleOptions, stdin: { contents, resolveDir: import.meta.dirname }, outfile: program });
    expect(JSON.parse((await run(program)).stdout)).toEqual([true, [true, true, false, false, false], [true, null, true, false], 'no text']);
  });

  it('hands the call and its context from middleware to middleware as tRPC does by itself, without its helper', { timeout: TIMEOUT_MS }, async () => {
    const contents = `
      import { initTRPC } from '@trpc/server';
      const t = initTRPC.create();
      const seen = [];
      const step = (more) => (call) => {
        const { ctx } = call;
        seen.push([Object.keys(call).sort(), call.input, call.meta, Object.getOwnPropertyDescriptors(ctx), ctx[Symbol.for('s')], Object.getPrototypeOf(ctx) === Object.prototype]);
        return call.next(more);
      };
      const odd = Object.assign(JSON.parse('{"__proto__":{"isAdmin":true},"a":2}'), { [Symbol.for('s')]: 3 });
      const steps = [undefined, { ctx: odd }, { ctx: { get b() { return seen.length; }, a: undefined } }, { input: 5 }, { getRawInput: async () => 6 }, {}];
      const ask = steps.reduce((before, more) => before.use(step(more)), t.procedure.meta({ m: 1 }).output((data) => data)).query(async (all) => [all.input, await all.getRawInput()]);
      const caller = t.router({ ask }).createCaller(Object.freeze({ a: 1 }));
      const { defineProperties } = Object;
      let helped = 0;
      Object.defineProperties = (...given) => (helped++, defineProperties(...given));
      const answer = await caller.ask(4);
      console.log(JSON.stringify({ seen, answer, helped }));`;
    const [plain, ours] = await Promise.all(
      [[], bundleOptions.plugins].map(async (plugins, at) => {
        const outfile = join(bundled.directory, `trpc-${at}.mjs`);
        await build({ ...bundleOptions, plugins, stdin: { contents, resolveDir: import.meta.dirname }, outfile });
        return JSON.parse((await run(outfile)).stdout);
      }),
    );
    expect(plain).toMatchObject({ answer: [5, 6], helped: expect.toSatisfy((count) => count > 0) });
    expect(ours).toEqual({ ...plain, helped: 0 });
  });

  it('gives objects that are copied with more fields one hidden class, and otherwise leaves them as they are', { timeout: TIMEOUT_MS }, async () => {
    const [source, outfile] = [join(bundled.directory, 'shapes.ts'), join(bundled.directory, 'shapes.mjs')];
    await writeFile(
      source,
      `const more = (one: object) => ({ /* für jeden */ ...one, b: '{ ...one, é }' }), most = (one: object) => ({ ...one, c: { ...one, d: 1 } });
      for (let at = 0; at < 1_000; at += 1) most({ a: at });
      const isSame = new Function('one', 'other', 'return %HaveSameMap(one, other)');
      const odd = most(JSON.parse('{"__proto__":{"isAdmin":true}}'));
      const { ...rest } = more({ a: 1 });
      const bare = { ...rest, __proto__: null };
      console.log(JSON.stringify([isSame(most({ a: 1 }), most({ a: 2 })), odd, 'isAdmin' in odd, rest, Object.getPrototypeOf(bare)]));`,
    );
    await build({ ...bundleOptions, entryPoints: [source], outfile });
    const odd = '{"__proto__":{"isAdmin":true},"c":{"__proto__":{"isAdmin":true},"d":1}}';
    expect((await run('--allow-natives-syntax', outfile)).stdout).toBe(`[true,${odd},false,{"a":1,"b":"{ ...one, é }"},null]\n`);
  });

  it('leaves out packages that are never reached', () => {
    const left = bundled.inputs.filter((input) => /node_modules\/(?:ajv|glob|@fastify\/ajv-compiler|@fastify\/fast-json-stringify-compiler)\//.test(input));
    expect(left).toEqual([]);
  });

  it('runs from a copy of its own files and prints no warnings', { timeout: TIMEOUT_MS }, async () => {
    const elsewhere = join(bundled.directory, 'elsewhere');
    await mkdir(elsewhere);
    for (const file of ['quorated.mjs', 'quorated-program.js', 'package.json']) await copyFile(join(bundled.directory, file), join(elsewhere, file));
    const { stdout, stderr } = await run(join(elsewhere, 'quorated.mjs'), '--version');
    expect(stdout).toMatch(/^\d+\.\d+\.\d+\n$/);
    expect(stderr).toBe('');
  });

  it('makes certificates with the package that it evaluates late', { timeout: TIMEOUT_MS }, async () => {
    const [certFile, keyFile] = [join(bundled.directory, 'ca.crt'), join(bundled.directory, 'ca.key')];
    const config = join(bundled.directory, 'quorate.yaml');
    await writeFile(config, `data_dir: ${bundled.directory}\ncluster_ca: { cert_file: ${certFile}, key_file: ${keyFile} }\n`);
    await run(bundled.program, 'ca', 'init', '--config', config);
    expect(await readFile(certFile, 'utf8')).toContain('BEGIN CERTIFICATE');
  });

  it('speaks to an object store with the package that it keeps packed, and nothing of that lies open in it', { timeout: TIMEOUT_MS }, async () => {
    expect(bundled.inputs.filter((input) => /node_modules\/@(?:aws-sdk|smithy)\//.test(input))).toEqual([]);
    const store = await startTestStore({ address: '127.0.105.8', bucket: 'packed' });
    try {
      const program = join(bundled.directory, 'object-store.mjs');
      const at = { endpoint: store.endpoint, bucket: 'packed', region: 'r', accessKeyId: store.accessKeyId, secretAccessKey: store.secretAccessKey };
      const contents = `
        import { DIRECT } from '../kit/proxy-settings';
        import { openObjectStore } from './object-store';
        const { signal } = new AbortController();
        const objects = await openObjectStore({ ...${JSON.stringify(at)}, pathStyle: true, caPem: null, proxySettings: DIRECT });
        await objects.putText('a/b', 'as it was', signal);
        console.log(await objects.getText('a/b', signal), (await objects.list('a/', signal)).length, await objects.getText('a/c', signal));
        objects.close();`;
      await build({ ...bundleOptions, stdin: { contents, resolveDir: fileURLToPath(new URL('../host', import.meta.url)) }, outfile: program });
      expect((await run('--no-warnings', program)).stdout).toBe('as it was 1 null\n');
    } finally {
      await store.stop();
    }
  });
});

describe('quorated with a closed standard output', { timeout: TIMEOUT_MS }, () => {
  const runWithClosedStdout = async (...args: readonly string[]) => {
    const child = spawn(process.execPath, [bundled.program, ...args], { env: {}, stdio: ['ignore', 'pipe', 'pipe'] });
    child.stdout.destroy();
    const [stderr, [status]] = await Promise.all([readText(child.stderr), once(child, 'close')]);
    return { status, stderr };
  };

  it('exits quietly after printing the help', async () => {
    expect(await runWithClosedStdout('join', '--help')).toEqual({ status: 0, stderr: '' });
  });

  it('keeps the exit status of a command that fails', async () => {
    const { status, stderr } = await runWithClosedStdout('config', 'check', '--json', '--set', 'no.such.key=1');
    expect(status).toBe(78);
    expect(stderr).not.toContain('EPIPE');
  });
});
