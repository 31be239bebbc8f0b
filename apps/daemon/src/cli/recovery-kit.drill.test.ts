// Starts a real daemon, creates a recovery kit and an etcd snapshot, deletes the cluster, and restores it from the two
// files.

import { execFileSync } from 'node:child_process';
import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { Secret, TOTP } from 'otpauth';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createHost, createQuoratedHarness, type Daemon, type Host, type QuoratedHarness } from './testing/quorated';

const ADDRESS = '127.0.107.10';
const OTHER = '127.0.107.11';
const PASSWORD = 'correct horse battery';
const PASSPHRASE = 'five grey herons and a cat';
const STEP_MS = 30_000;

let quorated: QuoratedHarness;
let totp: TOTP;
let usedStep: number;
let originalFingerprint: string;
let kitFile: string;
let snapshot: string;
let passphraseFile: string;
const running: Daemon[] = [];

const start = async (host: Host): Promise<Daemon> => {
  const daemon = quorated.serve(host.configFile);
  running.push(daemon);
  await daemon.ready();
  return daemon;
};
const stop = async (daemon: Daemon): Promise<void> => {
  daemon.signal('SIGTERM');
  await daemon.exited;
};
const post = async (path: string, body: object, token?: string) => {
  const headers = {
    'content-type': 'application/json',
    ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
  };
  const response = await fetch(`http://${ADDRESS}:8080${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  });
  return { status: response.status, json: (await response.json()) as Record<string, unknown> };
};
/** Returns an unused TOTP code: for the current time step, or for the step after the last one that was used. */
const nextCode = (): string => {
  usedStep = Math.max(Math.floor(Date.now() / STEP_MS), usedStep + 1);
  return totp.generate({ timestamp: usedStep * STEP_MS });
};
const readFingerprint = async (host: Host): Promise<string> =>
  (await quorated.run('ca', 'fingerprint', '--config', host.configFile)).stdout.trim();
const openKit = (...args: readonly string[]) => quorated.run('recovery-kit', 'open', ...args);

beforeAll(async () => {
  quorated = await createQuoratedHarness();
  passphraseFile = join(quorated.directory, 'passphrase');
  kitFile = join(quorated.directory, 'kit.age');
  snapshot = join(quorated.directory, 'last.db');
  await writeFile(passphraseFile, `${PASSPHRASE}\n`);
  const host = await createHost(quorated.directory, { name: 'n0', address: ADDRESS });
  const daemon = await start(host);
  expect(
    (await quorated.feed(PASSWORD, 'init', '--user', 'ada', '--password-stdin', '--config', host.configFile)).code,
  ).toBe(0);
  const token = String((await post('/v1/session', { userName: 'ada', password: PASSWORD })).json.accessToken);
  // Enable 2FA, so that etcd contains a secret that is encrypted with the cluster key.
  const enrollment = await post('/v1/account/2fa', { password: PASSWORD }, token);
  totp = new TOTP({ secret: Secret.fromBase32(String(enrollment.json.secret).replaceAll(' ', '')) });
  usedStep = 0;
  expect((await post('/v1/account/2fa/confirm', { code: nextCode() }, token)).status).toBe(200);

  expect(
    (await post('/v1/recovery-kit', { passphrase: PASSPHRASE, password: 'wrong, and long enough' }, token)).status,
  ).toBe(401);
  const created = await post('/v1/recovery-kit', { passphrase: PASSPHRASE, password: PASSWORD }, token);
  expect(created).toMatchObject({
    status: 201,
    json: { fileName: expect.stringMatching(/^quorate-recovery-kit-[0-9a-f]{16}-\d{8}\.age$/) },
  });
  await writeFile(kitFile, (created.json.kit as { text: string }).text);
  const audit = (await host.call('query', 'audit.list', { limit: 50 })) as {
    entries: { action: string; input: string; result: string }[];
  };
  const entries = audit.entries.filter(({ action }) => action === 'recoveryKit.create');
  expect(entries.map(({ result }) => result).sort()).toEqual(['done', 'refused']);
  expect(JSON.stringify(entries)).not.toContain(PASSPHRASE);

  originalFingerprint = await readFingerprint(host);
  const pki = (name: string) => join(host.dataDir, 'pki', name);
  const tls = [`--cacert=${pki('client-ca.crt')}`, `--cert=${pki('client.crt')}`, `--key=${pki('client.key')}`];
  execFileSync(findEtcdTool('etcdctl'), [`--endpoints=https://${ADDRESS}:2379`, ...tls, 'snapshot', 'save', snapshot], {
    env: {},
    stdio: 'pipe',
  });
  await stop(daemon);
  // Delete the entire cluster, so that only the kit and the snapshot remain.
  await rm(host.dataDir, { recursive: true, force: true });
  await rm(host.configFile);
}, 120_000);
afterAll(() => quorated?.remove());

describe('quorated recovery-kit open', () => {
  it('shows the cluster and the contents of the kit, without secrets', async () => {
    const { code, stdout, stderr } = await openKit(kitFile, '--passphrase-file', passphraseFile);
    expect([code, stderr]).toEqual([0, '']);
    expect(stdout).toMatch(
      /cluster +[0-9a-f]{16}\ncreated +\S+ \S+ UTC by ada\ncluster CA +sha256:[0-9a-f]{64}, expires \S+ \S+ UTC\n[\s\S]*replica +n0 {2}http/,
    );
    expect(stdout).toContain(originalFingerprint);
    const json = await quorated.feed(
      `${PASSPHRASE}\n`,
      'recovery-kit',
      'open',
      kitFile,
      '--passphrase-stdin',
      '--json',
    );
    expect(JSON.parse(json.stdout)).toMatchObject({
      caFingerprint: originalFingerprint,
      createdBy: 'ada',
      generation: 1,
      replicas: [{ name: 'n0' }],
      written: [],
    });
    for (const text of [stdout, json.stdout]) expect(text).not.toMatch(/PRIVATE KEY|quorate-cluster-key/);
  });

  it('extracts the three key files, and never overwrites them', async () => {
    const to = join(quorated.directory, 'out');
    expect((await openKit(kitFile, '--passphrase-file', passphraseFile, '--to', to)).code).toBe(0);
    expect((await readdir(to)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key', 'cluster.key']);
    expect((await stat(join(to, 'cluster-ca.key'))).mode & 0o777).toBe(0o600);
    expect((await openKit(kitFile, '--passphrase-file', passphraseFile, '--to', to)).stderr).toContain(
      'error CONFLICT',
    );
  });

  it('reports a wrong passphrase and a modified file with the same error, and rejects a file that is not a kit', async () => {
    const wrong = await quorated.feed(
      'five grey herons and a dog\n',
      'recovery-kit',
      'open',
      kitFile,
      '--passphrase-stdin',
    );
    const lines = (await readFile(kitFile, 'utf8')).split('\n');
    const changed = join(quorated.directory, 'changed.age');
    await writeFile(changed, lines.toSpliced(10, 1).join('\n'));
    const tampered = await openKit(changed, '--passphrase-file', passphraseFile);
    expect([wrong.code, wrong.stderr]).toEqual([getErrorDefinition('RECOVERY_KIT_REFUSED').exit, tampered.stderr]);
    expect((await openKit(passphraseFile, '--passphrase-file', passphraseFile)).code).toBe(
      getErrorDefinition('RECOVERY_KIT_UNREADABLE').exit,
    );
    expect((await openKit(kitFile)).stderr).toContain('--passphrase-stdin');
    expect((await openKit(join(quorated.directory, 'none.json'))).stderr).toContain('cannot read the recovery kit');
  });
});

describe('a cluster that was lost completely', () => {
  it('is restored from the kit and the snapshot with the same CA, decrypts its secrets, and accepts a new replica', {
    timeout: 180_000,
  }, async () => {
    const host = await createHost(quorated.directory, { name: 'again', address: ADDRESS });
    const restore = (...args: readonly string[]) =>
      quorated.run('restore', '--from', snapshot, '--config', host.configFile, ...args);
    expect((await restore()).stderr).toContain('error CA_MISSING');
    const wrong = await quorated.feed(
      'wrong\n',
      'restore',
      '--from',
      snapshot,
      '--kit',
      kitFile,
      '--passphrase-stdin',
      '--config',
      host.configFile,
    );
    expect(wrong.code).toBe(getErrorDefinition('RECOVERY_KIT_REFUSED').exit);
    expect(await readdir(host.dataDir)).not.toContain('ca');

    const restored = await restore('--kit', kitFile, '--passphrase-file', passphraseFile, '--take-over');
    expect([restored.code, restored.stderr, restored.stdout]).toEqual([
      0,
      '',
      expect.stringContaining('restored: generation 2'),
    ]);
    expect(await readFingerprint(host)).toBe(originalFingerprint);
    const daemon = await start(host);
    const signedIn = await post('/v1/session', { userName: 'ada', password: PASSWORD, code: nextCode() });
    expect([signedIn.status, signedIn.json]).toEqual([
      expect.any(Number),
      expect.objectContaining({ accessToken: expect.any(String) }),
    ]);
    expect(await host.call('query', 'recoveryKit.state')).toMatchObject({
      last: { createdBy: 'ada', caFingerprint: originalFingerprint },
      problem: null,
    });

    const joinToken = (await host.call('mutation', 'joinTokens.create', { kind: 'cluster' })) as { plaintext: string };
    const joinConfig = `  mode: join\ncluster_join: { cp_url: "https://${ADDRESS}:8443", token: "${joinToken.plaintext}", ca_fingerprint: "${originalFingerprint}" }\n`;
    const joiner = await createHost(quorated.directory, { name: 'more', address: OTHER, etcd: joinConfig });
    const second = await start(joiner);
    await expect
      .poll(
        async () =>
          ((await host.call('query', 'cluster.status')) as { members: { role: string }[] }).members.map(
            ({ role }) => role,
          ),
        { timeout: 30_000 },
      )
      .toEqual(['voter', 'voter']);
    expect(await joiner.call('query', 'cluster.status')).toMatchObject({
      generation: 2,
      caFingerprint: originalFingerprint,
    });
    await Promise.all([daemon, second].map(stop));
  });
});
