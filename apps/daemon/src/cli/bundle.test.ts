// Builds the real daemon bundle with esbuild, and runs it in child processes.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { startTestStore } from '@quorate/host/testing/test-store';
import { build, type Metafile } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bundleDaemon, chunkOptions } from '../../bundle-daemon.mjs';

const TIMEOUT_MS = 60_000;

const bundled = { directory: '', program: '' };
let metafile: Metafile;

beforeAll(async () => {
  bundled.directory = await mkdtemp(join(tmpdir(), 'quorate-bundle-'));
  ({ executable: bundled.program, metafile } = await bundleDaemon(bundled.directory));
}, TIMEOUT_MS);
afterAll(() => rm(bundled.directory, { recursive: true, force: true }));

const run = (...args: readonly string[]) => promisify(execFile)(process.execPath, args, { env: {} });

/** Returns the source files that Node.js loads when it imports the module `entryPoint`. */
const listLoadedSources = (entryPoint: string): string[] => {
  const { outputs } = metafile;
  const chunks = new Set(Object.keys(outputs).filter((file) => outputs[file]?.entryPoint?.endsWith(entryPoint)));
  expect(chunks.size).toBe(1);
  for (const chunk of chunks)
    for (const { kind, path } of outputs[chunk]?.imports ?? []) if (kind === 'import-statement') chunks.add(path);
  return [...chunks].flatMap((chunk) =>
    Object.entries(outputs[chunk]?.inputs ?? {}).flatMap(([file, { bytesInOutput }]) => (bytesInOutput ? [file] : [])),
  );
};

describe('the daemon bundle', () => {
  it.each([
    ['serve', /@aws-sdk|nodemailer|node-forge|zod\/v4\/locales\/(?!en\.)|agent\/src\/run-agent/],
    ['agent', /node_modules\/fastify|@trpc\/server|@bufbuild/],
    ['init', /node_modules\/fastify|@bufbuild|agent\/src\/run-agent/],
    ['program', /node_modules\/zod/],
  ])('keeps unused code out of cli/%s.ts', (name, unused) => {
    expect(listLoadedSources(`src/cli/${name}.ts`).filter((file) => unused.test(file))).toEqual([]);
  });

  it('starts no chunk with a CommonJS module, whose named exports would be undefined', () => {
    const entryPoints = Object.values(metafile.outputs).flatMap(({ entryPoint }) => entryPoint ?? []);
    expect(entryPoints.filter((file) => metafile.inputs[file]?.format !== 'esm')).toEqual([]);
  });

  it('prints its version without warnings', { timeout: TIMEOUT_MS }, async () => {
    const { stdout, stderr } = await run(bundled.program, '--version');
    expect(stdout).toMatch(/^\d+\.\d+\.\d+\n$/);
    expect(stderr).toBe('');
  });

  it('creates a CA certificate with lazily loaded packages', { timeout: TIMEOUT_MS }, async () => {
    const certFile = join(bundled.directory, 'ca.crt');
    const keyFile = join(bundled.directory, 'ca.key');
    const config = join(bundled.directory, 'quorate.yaml');
    await writeFile(
      config,
      `data_dir: ${bundled.directory}\ncluster_ca: { cert_file: ${certFile}, key_file: ${keyFile} }\n`,
    );
    await run(bundled.program, 'ca', 'init', '--config', config);
    expect(await readFile(certFile, 'utf8')).toContain('BEGIN CERTIFICATE');
  });

  it('reaches an object store through the lazily loaded AWS SDK', {
    timeout: TIMEOUT_MS,
  }, async () => {
    const store = await startTestStore({ address: '127.0.105.8', bucket: 'packed' });
    try {
      const program = join(bundled.directory, 'object-store');
      const storeOptions = {
        endpoint: store.endpoint,
        bucket: 'packed',
        region: 'r',
        accessKeyId: store.accessKeyId,
        secretAccessKey: store.secretAccessKey,
      };
      const contents = `
        import { DIRECT } from '@quorate/kit/proxy-settings';
        import { openObjectStore } from '@quorate/host/object-store';
        const { signal } = new AbortController();
        const objects = await openObjectStore({ ...${JSON.stringify(storeOptions)}, pathStyle: true, caPem: null, proxySettings: DIRECT });
        await objects.putText('a/b', 'as it was', signal);
        const stream = { content: [Buffer.alloc(9_000_000)], sizeBytes: 9_000_000 };
        await objects.putStream('multipart', stream, { pace: async () => undefined, signal });
        console.log(await objects.getText('a/b', signal), (await objects.list('a/', signal)).length, await objects.getText('a/c', signal));
        objects.close();`;
      await build({ ...chunkOptions, stdin: { contents, resolveDir: import.meta.dirname }, outdir: program });
      expect((await run(join(program, 'stdin.mjs'))).stdout).toBe('as it was 1 null\n');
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

  it('keeps the exit status of a command that fails', { tags: ['extended'] }, async () => {
    const { status, stderr } = await runWithClosedStdout('config', 'check', '--json', '--set', 'no.such.key=1');
    expect(status).toBe(78);
    expect(stderr).not.toContain('EPIPE');
  });
});
