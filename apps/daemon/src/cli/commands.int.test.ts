// @module-tag extended
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatJoinToken } from '@quorate/core/join/token';
import { QUORATE_VERSION } from '@quorate/core/version';
import { certificateFingerprint } from '@quorate/pki/fingerprint';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { newJoinerState, readJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { makeCommitResponse } from '../modules/cluster/join/testing/installing-host';
import { writeMemberCache } from '../modules/cluster/status/member-cache';
import { writeIdentity } from '../modules/cluster/supervisor/identity';
import { createHost, createQuoratedHarness, type Host, type QuoratedHarness } from './testing/quorated';
import { runInProcess } from './testing/run-in-process';

const FINGERPRINT = `sha256:${'ab'.repeat(32)}`;
const TOKEN = formatJoinToken({ id: 'aaaaaaaaaa', secret: new Uint8Array(32).fill(7) });

let quorated: QuoratedHarness;
beforeAll(async () => {
  quorated = await createQuoratedHarness();
});
afterAll(() => quorated?.remove());
const createTestHost = (name: string, etcd = ''): Promise<Host> =>
  createHost(quorated.directory, { name, address: '127.0.24.151', etcd });

describe('quorated ca', () => {
  it('init creates the CA and the cluster key once, and prints the next steps', async () => {
    const { configFile, dataDir } = await createTestHost('ca1');
    const first = await runInProcess('ca', 'init', '--config', configFile);
    expect(first).toMatchObject({ code: 0, stderr: '' });
    expect(first.stdout).toMatch(/cluster +[0-9a-f]{16}\nfingerprint +sha256:[0-9a-f]{64}\n/);
    expect(first.stdout).toContain('Copy all three files');
    expect((await runInProcess('ca', 'init', '--config', configFile)).stdout).toBe(first.stdout);
    for (const file of ['cluster-ca.crt', 'cluster-ca.key', 'cluster.key'])
      expect((await stat(join(dataDir, 'ca', file))).mode & 0o777).toBe(0o600);
  });

  it('init creates no keys on a host that has served as a member, but shows existing ones', async () => {
    const { configFile, dataDir } = await createTestHost('ca3');
    const identity = {
      v: 1,
      clusterId: '0123456789abcdef',
      memberName: 'n9',
      generation: 1,
      generationSinceMs: null,
      peerUrl: 'https://127.0.24.200:2380',
      joinId: null,
      hasServed: true,
    };
    await writeIdentity(dataDir, identity as Parameters<typeof writeIdentity>[1]);
    expect(await runInProcess('ca', 'init', '--config', configFile)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('CONFLICT'),
    });
    await expect(stat(join(dataDir, 'ca'))).rejects.toThrow();
    await writeIdentity(dataDir, { ...identity, hasServed: false } as Parameters<typeof writeIdentity>[1]);
    const created = await runInProcess('ca', 'init', '--config', configFile);
    await writeIdentity(dataDir, identity as Parameters<typeof writeIdentity>[1]);
    expect(await runInProcess('ca', 'init', '--config', configFile)).toMatchObject({ code: 0, stdout: created.stdout });
  });

  it('fingerprint prints the same fingerprint as init', async () => {
    const { configFile } = await createTestHost('ca2');
    const missing = await runInProcess('ca', 'fingerprint', '--config', configFile);
    expect(missing.code).not.toBe(0);
    expect(missing.stderr).toMatch(/error CA_MISSING: .*cluster-ca\.crt\n {2}to fix: .*quorated ca init/);
    const created = JSON.parse((await runInProcess('ca', 'init', '--json', '--config', configFile)).stdout);
    expect((await runInProcess('ca', 'fingerprint', '--config', configFile)).stdout).toBe(`${created.fingerprint}\n`);
    expect(JSON.parse((await runInProcess('ca', 'fingerprint', '--json', '--config', configFile)).stdout)).toEqual({
      fingerprint: created.fingerprint,
      clusterId: created.clusterId,
    });
  });
});

describe('quorated config', () => {
  it('check accepts a valid file, and lists every problem of an invalid file', async () => {
    const good = await createTestHost('config1');
    expect(await runInProcess('config', 'check', '--config', good.configFile)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('is valid'),
    });
    const bad = await createTestHost('config2', '  heartbeat: 5\n  mode: triple\n');
    const checked = await runInProcess('config', 'check', '--config', bad.configFile);
    expect(checked.code).toBe(78);
    expect(checked.stderr).toContain('error CONFIG_INVALID');
    for (const text of ['etcd.heartbeat', 'etcd.mode', 'triple', `${bad.configFile}:`])
      expect(checked.stderr).toContain(text);
    const { ok, problems } = JSON.parse(
      (await runInProcess('config', 'check', '--json', '--config', bad.configFile)).stdout,
    );
    expect([ok, problems.length]).toEqual([false, 2]);
  });

  it('show prints the effective configuration, including flags and defaults, without secrets', async () => {
    const joining = await createTestHost('config3');
    await writeFile(
      joining.configFile,
      `${await readFile(joining.configFile, 'utf8')}cluster_join: { cp_url: "https://127.0.24.152:8443", token: "${TOKEN}", ca_fingerprint: "${FINGERPRINT}" }\n`,
    );
    const shown = await runInProcess(
      'config',
      'show',
      '--config',
      joining.configFile,
      '--set',
      'etcd.name=other',
      '--set',
      'log.level=debug',
    );
    expect(shown.code).toBe(0);
    expect(shown.stdout).toContain('name: other');
    expect(shown.stdout).toContain('level: debug');
    expect(shown.stdout).toContain('quota_backend_bytes');
    expect(shown.stdout).not.toContain(TOKEN);
    expect((await runInProcess('config', 'show', '--json', '--config', joining.configFile)).stdout).not.toContain(
      TOKEN,
    );
  });

  it('rejects a --set option without a value', async () => {
    const { configFile } = await createTestHost('config4');
    expect(await runInProcess('config', 'show', '--config', configFile, '--set', 'etcd.name')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('key=value'),
    });
  });
});

describe('quorated join fails early', () => {
  const runJoin = (configFile: string, ...args: readonly string[]) =>
    runInProcess('join', '--config', configFile, '--name', 'n9', ...args);
  const clusterArgs = ['--cp-url', 'https://127.0.24.152:9', '--ca-fingerprint', FINGERPRINT];

  it.each([
    [
      'without an address and a fingerprint',
      ['--token', TOKEN],
      'INVALID_INPUT',
      /missing --cp-url and --ca-fingerprint/,
    ],
    ['without a token', clusterArgs, 'INVALID_INPUT', /exactly one of --token and --token-path/],
    [
      'with two tokens',
      [...clusterArgs, '--token', TOKEN, '--token-path', '/x'],
      'INVALID_INPUT',
      /exactly one of --token and --token-path/,
    ],
    [
      'with both an invitation and a token',
      ['--invite', 'qri_x', '--token', TOKEN],
      'INVALID_INPUT',
      /--invite cannot be combined/,
    ],
    [
      'with a malformed fingerprint',
      ['--cp-url', 'https://127.0.24.152:9', '--ca-fingerprint', 'sha256:12', '--token', TOKEN],
      'INVALID_INPUT',
      /fingerprint/,
    ],
    [
      'with a mistyped token',
      [...clusterArgs, '--token', `${TOKEN.slice(0, -1)}${TOKEN.endsWith('a') ? 'b' : 'a'}`],
      'JOIN_TOKEN_INVALID',
      /mistyped/,
    ],
    ['with a malformed token', [...clusterArgs, '--token', 'hunter2'], 'JOIN_TOKEN_INVALID', /invalid join token/],
    [
      'with a missing token file',
      [...clusterArgs, '--token-path', '/nonexistent'],
      'JOIN_TOKEN_INVALID',
      /\/nonexistent/,
    ],
  ] as const)('%s', async (_title, args, code, text) => {
    const { configFile, dataDir } = await createTestHost('join1');
    const before = await readFile(configFile, 'utf8');
    const rejected = await runJoin(configFile, ...args);
    expect(rejected.stderr).toContain(`error ${code}`);
    expect(rejected.stderr).toMatch(text);
    expect(rejected.stderr).toContain('to fix:');
    expect(rejected.code).not.toBe(0);
    expect(await readFile(configFile, 'utf8')).toBe(before);
    expect(await readdir(dataDir)).toEqual([]);
  });

  it('if --token-dest names a file with other content', async () => {
    const { configFile } = await createTestHost('join1');
    const rejected = await runJoin(configFile, ...clusterArgs, '--token', TOKEN, '--token-dest', configFile);
    expect(rejected.stderr).toContain('does not contain a join token');
  });

  it('on a member of a multi-replica cluster, unless --force is used', async () => {
    const { configFile, dataDir } = await createTestHost('join2');
    const identity = {
      v: 1,
      clusterId: '0123456789abcdef',
      memberName: 'join2',
      generation: 1,
      generationSinceMs: null,
      peerUrl: 'https://127.0.24.151:2380',
      joinId: null,
      hasServed: true,
    } as const;
    await writeIdentity(dataDir, identity);
    const other = {
      id: 'b',
      name: 'the-other',
      peerUrls: [],
      role: 'voter',
      replicaUrl: null,
      publicUrl: null,
    } as const;
    await writeMemberCache(dataDir, [{ ...other, peerUrls: [] }]);
    const rejected = await runJoin(configFile, ...clusterArgs, '--token', TOKEN);
    expect(rejected.stderr).toMatch(/error JOIN_LOCAL_DATA: .*the-other/);
    const forced = await runJoin(configFile, ...clusterArgs, '--token', TOKEN, '--force', '--timeout', '1s');
    expect(forced.stderr).toContain('error JOIN_UNREACHABLE');
  });

  it('and leaves the configuration unchanged if the cluster is unreachable', async () => {
    const { configFile } = await createTestHost('join3');
    const before = await readFile(configFile, 'utf8');
    const rejected = await runJoin(configFile, ...clusterArgs, '--token', TOKEN, '--timeout', '1s', '--json');
    expect(JSON.parse(rejected.stdout)).toMatchObject({
      ok: false,
      checks: [],
      error: { code: 'JOIN_UNREACHABLE', hint: expect.any(String) },
    });
    expect(await readFile(configFile, 'utf8')).toBe(before);
    expect((await readdir(quorated.directory)).filter((name) => name.includes('trial'))).toEqual([]);
  });

  it('and keeps the join ID for the next attempt', async () => {
    const { configFile, dataDir } = await createTestHost('join4');
    await runJoin(configFile, ...clusterArgs, '--token', TOKEN, '--timeout', '1s');
    const first = await readJoinerState(dataDir);
    await runJoin(configFile, ...clusterArgs, '--token', TOKEN, '--timeout', '1s');
    expect(first).toMatchObject({ phase: 'requested', name: 'n9' });
    expect((await readJoinerState(dataDir))?.joinId).toBe(first?.joinId);
  });
});

/** Creates a host with an earlier join that was admitted and has reached `phase`. */
const createAdmittedHost = async (name: string, phase: 'installed' | 'started') => {
  const [joiningHost, { commitResponse: response, keyPem }] = await Promise.all([
    createTestHost(name),
    makeCommitResponse(),
  ]);
  await writeJoinerState(joiningHost.dataDir, { ...newJoinerState('n1', true), phase, response });
  await writeFile(join(joiningHost.dataDir, 'join', 'join.key'), keyPem);
  const before = await readFile(joiningHost.configFile, 'utf8');
  const joinArgs = [
    'join',
    '--config',
    joiningHost.configFile,
    '--cp-url',
    'https://127.0.25.40:9',
    '--token',
    TOKEN,
    '--timeout',
    '1s',
  ];
  const expectUntouched = async () => {
    expect(await readJoinerState(joiningHost.dataDir)).toMatchObject({ name: 'n1', phase });
    expect(await readFile(joiningHost.configFile, 'utf8')).toBe(before);
  };
  return {
    ...joiningHost,
    response,
    caFingerprint: certificateFingerprint(response.caCertPem),
    joinArgs,
    expectUntouched,
  };
};

describe('quorated join with an unfinished earlier join', () => {
  it('rejects a different name or cluster, and describes the earlier join', async () => {
    const { response, caFingerprint, joinArgs, expectUntouched } = await createAdmittedHost('earlier1', 'installed');
    for (const args of [
      ['--name', 'other', '--ca-fingerprint', caFingerprint],
      ['--name', 'n1', '--ca-fingerprint', FINGERPRINT],
      ['--name', 'other', '--ca-fingerprint', caFingerprint, '--force', '--check-only'],
    ]) {
      const rejected = await runInProcess(...joinArgs, ...args);
      expect(rejected.code).toBe(73);
      expect(rejected.stderr).toContain(
        `error JOIN_UNFINISHED: the earlier join to cluster ${response.clusterId} as n1 (phase: installed) has not finished`,
      );
      expect(rejected.stderr).toContain('--force');
      await expectUntouched();
    }
  });
});

/** These tests mostly wait, so they run concurrently in separate processes. */
describe.concurrent('quorated join with an unreachable cluster', () => {
  it('prints one error and no warnings after many attempts', { timeout: 30_000 }, async () => {
    const { configFile } = await createTestHost('waits1');
    const clusterArgs = ['--cp-url', 'https://127.0.24.152:9', '--ca-fingerprint', FINGERPRINT, '--token', TOKEN];
    // The timeout allows about a dozen attempts, half a second apart.
    const rejected = await quorated.run(
      'join',
      '--config',
      configFile,
      '--name',
      'n9',
      ...clusterArgs,
      '--timeout',
      '6s',
    );
    expect(rejected.stderr).toMatch(/^error JOIN_UNREACHABLE: /);
    expect(rejected.stderr).not.toContain('Warning');
  });

  it('with --force rolls back an earlier join, reports the failed notification, and starts a new join', async () => {
    const { dataDir, caFingerprint, joinArgs } = await createAdmittedHost('waits2', 'installed');
    const forced = await quorated.run(...joinArgs, '--name', 'other', '--ca-fingerprint', caFingerprint, '--force');
    expect(forced.stdout).toMatch(
      /rolled back the earlier join to cluster \S+ as n1 .*\n.*failed to notify that cluster/,
    );
    expect(forced.stderr).toContain('error JOIN_UNREACHABLE');
    expect(await readJoinerState(dataDir)).toMatchObject({ name: 'other', phase: 'requested', response: null });
  });

  it('does not roll back a join that may already have made the host a voter', async () => {
    const { caFingerprint, joinArgs, expectUntouched } = await createAdmittedHost('waits3', 'started');
    expect(
      (await quorated.run(...joinArgs, '--name', 'other', '--ca-fingerprint', caFingerprint, '--force')).stderr,
    ).toMatch(/error CONFLICT: .*may already be a voter/);
    await expectUntouched();
  });
});

describe('quorated join --set', () => {
  const clusterArgs = [
    '--cp-url',
    'https://127.0.25.40:9',
    '--ca-fingerprint',
    FINGERPRINT,
    '--token',
    TOKEN,
    '--timeout',
    '1s',
  ];

  it.each([
    ['a key that the join sets', 'etcd.name=n8', 'INVALID_INPUT', /Use --name/],
    ['a key that does not exist', 'etcd.nam=n8', 'CONFIG_INVALID', /did you mean etcd\.name/],
    ['an invalid value', 'etcd.quota_backend_bytes=many', 'CONFIG_INVALID', /quota_backend_bytes/],
    ['a key without a value', 'etcd.name', 'INVALID_INPUT', /key=value/],
  ] as const)('rejects %s', async (_title, set, code, text) => {
    const { configFile } = await createTestHost('set1');
    const before = await readFile(configFile, 'utf8');
    const rejected = await runInProcess('join', '--config', configFile, '--name', 'n9', ...clusterArgs, '--set', set);
    expect(rejected.stderr).toContain(`error ${code}`);
    expect(rejected.stderr).toMatch(text);
    expect(await readFile(configFile, 'utf8')).toBe(before);
  });

  it('attributes an invalid value to the option and not to the configuration file', async () => {
    const { configFile } = await createTestHost('set2');
    const rejected = await runInProcess('join', '--config', configFile, '--name', 'bad name', ...clusterArgs);
    expect(rejected.stderr).toMatch(/error CONFIG_INVALID[\s\S]*\n {2}--name etcd\.name = "bad name": /);
    expect(rejected.stderr).not.toContain(configFile);
  });

  it('explains in the help that the value is written to the configuration file', async () => {
    expect((await runInProcess('join', '--help')).stdout).toMatch(
      /--set <key=value> +write a key to the configuration file/,
    );
  });
});

describe('quorated', () => {
  it('prints its version', async () => {
    expect((await quorated.run('version')).stdout).toBe(`quorated ${QUORATE_VERSION}\n`);
    expect((await quorated.run('--version')).stdout).toBe(`${QUORATE_VERSION}\n`);
  });

  it('reports unknown commands and unexpected arguments', async () => {
    const unknown = await quorated.run('serv');
    expect(unknown).toMatchObject({ code: 64, stdout: '' });
    expect(unknown.stderr).toMatch(/^error INVALID_INPUT: unknown command 'serv'[\s\S]*\n {2}to fix: .*--help/);
    expect(await quorated.run('join', 'qri_x')).toMatchObject({
      code: 64,
      stderr: expect.stringMatching(/^error INVALID_INPUT: too many arguments/),
    });
    expect(await quorated.run('config')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('Usage: quorated config'),
    });
    expect(await quorated.run('config', '--help')).toMatchObject({ code: 0, stderr: '' });
  });
});
