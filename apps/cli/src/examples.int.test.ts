/**
 * Runs the scripts in docs/examples, and a new administrator's first sign-in with the built CLI, against a real replica
 * with TLS.
 */
// @module-tag extended
import { execFile, spawnSync } from 'node:child_process';
import { chmod, mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { JobSchema } from '@quorate/core/api/jobs';
import {
  createHost,
  createQuoratedHarness,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';

const testDir = dirname(fileURLToPath(import.meta.url));
const examples = join(testDir, '../../../docs/examples');
const NEW_PASSWORD = 'nine lives of a grey cat';
const run = promisify(execFile);

let quorated: QuoratedHarness;
let host: Host;
let env: Record<string, string>;
let password = '';

beforeAll(async () => {
  quorated = await createQuoratedHarness();
  const { directory } = quorated;
  host = await createHost(directory, { name: 'n1', address: '127.0.36.10' });
  await writeFile(host.configFile, (await readFile(host.configFile, 'utf8')).replace(', tls: "off"', ''));
  const bin = join(directory, 'bin');
  await mkdir(bin);
  await writeFile(join(bin, 'quorate'), `#!/bin/sh\nexec "${process.execPath}" "${quorated.quorate}" "$@"\n`);
  await chmod(join(bin, 'quorate'), 0o755);
  await quorated.serve(host.configFile).ready();
  const initResult = await quorated.run(
    'init',
    '--user',
    'ada',
    '--api-token',
    join(directory, 'token'),
    '--json',
    '--config',
    host.configFile,
  );
  password = (JSON.parse(initResult.stdout) as { password: string }).password;
  const ca = join(host.dataDir, 'ca/cluster-ca.crt');
  env = {
    PATH: `${bin}:/usr/bin:/bin`,
    XDG_CONFIG_HOME: join(directory, 'config'),
    QUORATE_ENDPOINTS: 'https://127.0.36.10:1,https://127.0.36.10:8080',
    QUORATE_CA_FINGERPRINT: (await quorated.run('ca', 'fingerprint', '--config', host.configFile)).stdout.trim(),
    NODE_EXTRA_CA_CERTS: ca,
    CURL_CA_BUNDLE: ca,
    QUORATE_CA_FILE: ca,
  };
});
afterAll(() => quorated?.remove());

const bundle = {
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  banner: {
    js: "import { createRequire as __createRequire } from 'node:module';\nconst require = __createRequire(import.meta.url);",
  },
} as const;
const token = async () => (await readFile(join(quorated.directory, 'token'), 'utf8')).trim();
const shell = (line: string, extraEnv: Record<string, string> = {}) =>
  run('bash', ['--norc', '-c', line], { env: { ...env, ...extraEnv }, cwd: examples, timeout: 100_000 });
const withToken = async (line: string) => (await shell(line, { QUORATE_TOKEN: await token() })).stdout;

describe('a new administrator', () => {
  it('changes the generated password, signs in, runs commands through the context, and signs out', async () => {
    const loginBeforeChange = await shell(`printf '%s\\n' "$P" | quorate login --user ada --password-stdin`, {
      P: password,
    }).catch((error: { stderr: string }) => error);
    expect(loginBeforeChange.stderr).toContain('PASSWORD_CHANGE_REQUIRED');
    const changed = await shell(
      `printf '%s\\n%s\\n' "$P" "$N" | quorate account password --user ada --password-stdin`,
      { P: password, N: NEW_PASSWORD },
    );
    expect(changed.stdout).toContain('changed the password of ada');
    await shell(`printf '%s\\n' "$N" | quorate login --user ada --password-stdin --context lab`, { N: NEW_PASSWORD });
    const contextOnly = { QUORATE_ENDPOINTS: '', QUORATE_CA_FINGERPRINT: '' };
    expect(
      (await shell('quorate cluster status && quorate account show && quorate token list', contextOnly)).stdout,
    ).toMatch(/n1 \(connected\) +voter, leader[\s\S]*role +admin[\s\S]*quorate login on /);
    expect((await shell('quorate user session list --json', contextOnly)).stdout).toContain('"sessions":[]');
    const complete =
      'source <(quorate completion bash); COMP_WORDS=(quorate cluster member remove n); COMP_CWORD=4; _quorate; echo "${COMPREPLY[@]}"';
    // Completion offers nothing if the cluster takes more than three seconds to respond, as on a busy host.
    await expect.poll(async () => (await shell(complete, contextOnly)).stdout, { timeout: 30_000 }).toBe('n1\n');
    expect((await shell('quorate logout', contextOnly)).stdout).toBe('signed out of lab and revoked the token\n');
    await expect(shell('quorate account show', contextOnly)).rejects.toMatchObject({ code: 77 });
    // The test starts eleven CLI processes in sequence, in addition to the wait for the completion.
  }, 120_000);

  it('reads the certificates, settings, metrics and audit log', async () => {
    const out = await withToken(
      'quorate cluster certificate list && quorate settings list --local && quorate host history --all && quorate cluster audit list --limit 3 && quorate cluster audit verify',
    );
    expect(out).toMatch(/cluster-ca +in [\s\S]*quorate \d+\.\d+\.\d+, etcd 3\.[\s\S]*security is intact/);
  });
});

describe('the examples', () => {
  it('status.sh prints the cluster status', async () => {
    expect(JSON.parse(await withToken('./status.sh'))).toMatchObject({
      quorum: { voters: 1 },
      members: [{ name: 'n1' }],
    });
  });

  it('join-token.sh and join-token.ts return the same token for the same RUN_ID', async () => {
    const script = await withToken('export RUN_ID=one; ./join-token.sh; ./join-token.sh');
    expect(script).toMatch(/^(qrt_invite_\S+|\S+)\n\1\n$/);
    await build({
      entryPoints: [join(examples, 'join-token.ts')],
      outfile: join(quorated.directory, 'join-token.mjs'),
      ...bundle,
    });
    const typescriptCommand = `export RUN_ID=two; node="${process.execPath}"; "$node" "${quorated.directory}/join-token.mjs"; "$node" "${quorated.directory}/join-token.mjs"`;
    expect(await withToken(typescriptCommand)).toMatch(/^(\S+)\n\1\n$/);
    expect(JSON.parse(await withToken('quorate cluster join-token list --json')).tokens).toHaveLength(2);
  });

  it('watch-events.mjs and "cluster events --follow" print events', async () => {
    const event = JSON.parse((await withToken(`"${process.execPath}" watch-events.mjs 1`)).split('\n')[0] ?? '') as {
      type: string;
    };
    expect(event.type).toMatch(/^[a-z]+\.[a-z.]+$/);
    const follow = 'exec < <(exec quorate cluster events --follow --limit 3); grep -m 1 token.created; kill $!';
    expect(await withToken(follow)).toContain('token.created');
  });

  it('sign-in.sh signs in, shows the status, creates a token and signs out', async () => {
    const { stdout } = await shell('./sign-in.sh', { QUORATE_USER: 'ada', PASSWORD: NEW_PASSWORD });
    expect(stdout).toMatch(
      /signed in as ada[\s\S]*role +admin[\s\S]*quorum: 1 of 1[\s\S]*quorum: 1 of 1[\s\S]*signed out of 127\.0\.36\.10 and revoked the token/,
    );
  });
});

describe('the example workers', () => {
  const enqueue = async (payload: object): Promise<string> => {
    const command = `quorate job enqueue text.shout --payload '${JSON.stringify(payload)}' --json`;
    return JobSchema.parse(JSON.parse(await withToken(command)).job).id;
  };
  const show = async (id: string) => JobSchema.parse(JSON.parse(await withToken(`quorate job show ${id} --json`)));
  const start = async (file: string, args: readonly string[]) => {
    const workerEnv = { ...env, QUORATE_TOKEN: await token(), LEASE_SECONDS: '5' };
    const exited = run(file, args, { env: workerEnv, cwd: examples });
    onTestFinished(() => void exited.child.kill('SIGKILL'));
    return { child: exited.child, exited };
  };
  const poll = { timeout: 20_000 };

  it('worker.sh runs a job', async () => {
    const id = await enqueue({ text: 'hello' });
    expect(await withToken('./worker.sh')).toBe(`${id} succeeded HELLO\n`);
  });

  it('worker.ts validates and runs jobs, waits for results and stops on SIGTERM', async () => {
    const outfile = join(quorated.directory, 'worker.mjs');
    const alias = { 'quorate-client': join(testDir, '../../../packages/client/src/package-entry.ts') };
    await build({ entryPoints: [join(examples, 'worker.ts')], outfile, alias, ...bundle });
    const invalid = await enqueue({ text: 7 });
    const { child, exited } = await start(process.execPath, [outfile, 'one', 'two']);
    let printed = '';
    child.stdout?.on('data', (text) => {
      printed += text;
    });
    await expect.poll(() => printed, poll).toBe('ONE\nTWO\n');
    child.kill('SIGTERM');
    expect((await exited).stdout).toBe('ONE\nTWO\nstopped\n');
    expect(await show(invalid)).toMatchObject({
      phase: 'failed',
      attempts: 1,
      error: { code: 'INVALID_INPUT', message: expect.stringContaining('payload.text') },
    });
  });

  it('worker.py has fewer than 60 lines', async () => {
    expect((await readFile(join(examples, 'worker.py'), 'utf8')).split('\n').length).toBeLessThan(60);
  });

  it('worker.py reports failures, and finishes a job that outlasts its lease after SIGTERM', async ({ skip }) => {
    skip(spawnSync('python3', ['--version'], { env }).status !== 0, 'python3 is not installed');
    const long = await enqueue({ text: 'slow', seconds: 10 });
    const invalid = await enqueue({});
    const { child, exited } = await start('python3', ['worker.py']);
    await expect.poll(async () => (await show(invalid)).error?.message, poll).toBe("KeyError('text')");
    expect((await show(long)).phase).toBe('running');
    child.kill('SIGTERM');
    expect((await exited).stdout).toBe('stopped\n');
    expect(await show(long)).toMatchObject({ result: 'SLOW', history: [{ outcome: 'succeeded' }] });
  });
});
