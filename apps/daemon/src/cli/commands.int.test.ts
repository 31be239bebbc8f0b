// @module-tag extended
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatJoinToken } from '@quorate/core/join/token';
import { QUORATE_VERSION } from '@quorate/core/version';
import { fingerprintOf } from '@quorate/pki/fingerprint';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { writeMemberCache } from '../modules/cluster/health/member-cache';
import { newJoinerState, readJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { makeAnswer } from '../modules/cluster/join/testing/installing-host';
import { writeIdentity } from '../modules/cluster/supervisor/identity';
import { createHost, type Host, openQuorated, type Quorated } from './testing/quorated';
import { runInside } from './testing/run-inside';

const FINGERPRINT = `sha256:${'ab'.repeat(32)}`;
const TOKEN = formatJoinToken({ id: 'aaaaaaaaaa', secret: new Uint8Array(32).fill(7) });

let quorated: Quorated;
beforeAll(async () => {
  quorated = await openQuorated();
});
afterAll(() => quorated?.remove());
const host = (name: string, etcd = ''): Promise<Host> =>
  createHost(quorated.directory, { name, address: '127.0.24.151', etcd });

describe('quorated ca', () => {
  it('init makes CA and cluster key once, and tells what to do with it', async () => {
    const { configFile, dataDir } = await host('ca1');
    const first = await runInside('ca', 'init', '--config', configFile);
    expect(first).toMatchObject({ code: 0, stderr: '' });
    expect(first.stdout).toMatch(/cluster +[0-9a-f]{16}\nfingerprint +sha256:[0-9a-f]{64}\n/);
    expect(first.stdout).toContain('Copy all three files');
    expect((await runInside('ca', 'init', '--config', configFile)).stdout).toBe(first.stdout);
    for (const file of ['cluster-ca.crt', 'cluster-ca.key', 'cluster.key'])
      expect((await stat(join(dataDir, 'ca', file))).mode & 0o777).toBe(0o600);
  });

  it('init makes nothing on a member that has served, whose cluster has keys; it shows what is there', async () => {
    const { configFile, dataDir } = await host('ca3');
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
    expect(await runInside('ca', 'init', '--config', configFile)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('CONFLICT'),
    });
    await expect(stat(join(dataDir, 'ca'))).rejects.toThrow();
    await writeIdentity(dataDir, { ...identity, hasServed: false } as Parameters<typeof writeIdentity>[1]);
    const made = await runInside('ca', 'init', '--config', configFile);
    await writeIdentity(dataDir, identity as Parameters<typeof writeIdentity>[1]);
    expect(await runInside('ca', 'init', '--config', configFile)).toMatchObject({ code: 0, stdout: made.stdout });
  });

  it('fingerprint prints what joiners pin, the same as init', async () => {
    const { configFile } = await host('ca2');
    const missing = await runInside('ca', 'fingerprint', '--config', configFile);
    expect(missing.code).not.toBe(0);
    expect(missing.stderr).toMatch(/error CA_MISSING: .*cluster-ca\.crt\n {2}to fix: .*quorated ca init/);
    const made = JSON.parse((await runInside('ca', 'init', '--json', '--config', configFile)).stdout);
    expect((await runInside('ca', 'fingerprint', '--config', configFile)).stdout).toBe(`${made.fingerprint}\n`);
    expect(JSON.parse((await runInside('ca', 'fingerprint', '--json', '--config', configFile)).stdout)).toEqual({
      fingerprint: made.fingerprint,
      clusterId: made.clusterId,
    });
  });
});

describe('quorated config', () => {
  it('check says that a file is good, and every problem of one that is not', async () => {
    const good = await host('config1');
    expect(await runInside('config', 'check', '--config', good.configFile)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('is valid'),
    });
    const bad = await host('config2', '  heartbeat: 5\n  mode: triple\n');
    const checked = await runInside('config', 'check', '--config', bad.configFile);
    expect(checked.code).toBe(78);
    expect(checked.stderr).toContain('error CONFIG_INVALID');
    for (const text of ['etcd.heartbeat', 'etcd.mode', 'triple', `${bad.configFile}:`])
      expect(checked.stderr).toContain(text);
    const { ok, problems } = JSON.parse(
      (await runInside('config', 'check', '--json', '--config', bad.configFile)).stdout,
    );
    expect([ok, problems.length]).toEqual([false, 2]);
  });

  it('show prints what is in force, flags and defaults included, and no secret', async () => {
    const joining = await host('config3');
    await writeFile(
      joining.configFile,
      `${await readFile(joining.configFile, 'utf8')}cluster_join: { cp_url: "https://127.0.24.152:8443", token: "${TOKEN}", ca_fingerprint: "${FINGERPRINT}" }\n`,
    );
    const shown = await runInside(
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
    expect((await runInside('config', 'show', '--json', '--config', joining.configFile)).stdout).not.toContain(TOKEN);
  });

  it('refuses a --set that is none', async () => {
    const { configFile } = await host('config4');
    expect(await runInside('config', 'show', '--config', configFile, '--set', 'etcd.name')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('key=value'),
    });
  });
});

describe('quorated join refuses, before it asks the cluster anything,', () => {
  const join_ = (configFile: string, ...args: readonly string[]) =>
    runInside('join', '--config', configFile, '--name', 'n9', ...args);
  const to = ['--cp-url', 'https://127.0.24.152:9', '--ca-fingerprint', FINGERPRINT];

  it.each([
    [
      'without an address and a fingerprint',
      ['--token', TOKEN],
      'INVALID_INPUT',
      /missing --cp-url and --ca-fingerprint/,
    ],
    ['without a token', to, 'INVALID_INPUT', /exactly one of --token and --token-path/],
    [
      'with two tokens',
      [...to, '--token', TOKEN, '--token-path', '/x'],
      'INVALID_INPUT',
      /exactly one of --token and --token-path/,
    ],
    [
      'with an invitation and more',
      ['--invite', 'qri_x', '--token', TOKEN],
      'INVALID_INPUT',
      /--invite cannot be combined/,
    ],
    [
      'with a fingerprint that is none',
      ['--cp-url', 'https://127.0.24.152:9', '--ca-fingerprint', 'sha256:12', '--token', TOKEN],
      'INVALID_INPUT',
      /fingerprint/,
    ],
    [
      'with a mistyped token',
      [...to, '--token', `${TOKEN.slice(0, -1)}${TOKEN.endsWith('a') ? 'b' : 'a'}`],
      'JOIN_TOKEN_INVALID',
      /mistyped/,
    ],
    ['with something that is no token', [...to, '--token', 'hunter2'], 'JOIN_TOKEN_INVALID', /invalid join token/],
    [
      'with a token file that is not there',
      [...to, '--token-path', '/nonexistent'],
      'JOIN_TOKEN_INVALID',
      /\/nonexistent/,
    ],
  ] as const)('%s', async (_title, args, code, text) => {
    const { configFile, dataDir } = await host('join1');
    const before = await readFile(configFile, 'utf8');
    const refused = await join_(configFile, ...args);
    expect(refused.stderr).toContain(`error ${code}`);
    expect(refused.stderr).toMatch(text);
    expect(refused.stderr).toContain('to fix:');
    expect(refused.code).not.toBe(0);
    expect(await readFile(configFile, 'utf8')).toBe(before);
    expect(await readdir(dataDir)).toEqual([]);
  });

  it('on a host that is one of several members, unless it is forced', async () => {
    const { configFile, dataDir } = await host('join2');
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
    const refused = await join_(configFile, ...to, '--token', TOKEN);
    expect(refused.stderr).toMatch(/error JOIN_LOCAL_DATA: .*the-other/);
    const forced = await join_(configFile, ...to, '--token', TOKEN, '--force', '--timeout', '1s');
    expect(forced.stderr).toContain('error JOIN_UNREACHABLE');
  });

  it('and changes nothing of the configuration when the cluster cannot be reached', async () => {
    const { configFile } = await host('join3');
    const before = await readFile(configFile, 'utf8');
    const refused = await join_(configFile, ...to, '--token', TOKEN, '--timeout', '1s', '--json');
    expect(JSON.parse(refused.stdout)).toMatchObject({
      ok: false,
      checks: [],
      error: { code: 'JOIN_UNREACHABLE', hint: expect.any(String) },
    });
    expect(await readFile(configFile, 'utf8')).toBe(before);
    expect((await readdir(quorated.directory)).filter((name) => name.includes('trial'))).toEqual([]);
  });

  it('and keeps the id of the join for the next try', async () => {
    const { configFile, dataDir } = await host('join4');
    await join_(configFile, ...to, '--token', TOKEN, '--timeout', '1s');
    const first = await readJoinerState(dataDir);
    await join_(configFile, ...to, '--token', TOKEN, '--timeout', '1s');
    expect(first).toMatchObject({ phase: 'requested', name: 'n9' });
    expect((await readJoinerState(dataDir))?.joinId).toBe(first?.joinId);
  });
});

/** A host whose join was admitted and came so far. */
const admitted = async (name: string, phase: 'installed' | 'started') => {
  const [found, { answer, keyPem }] = await Promise.all([host(name), makeAnswer()]);
  await writeJoinerState(found.dataDir, { ...newJoinerState('n1', true), phase, answer });
  await writeFile(join(found.dataDir, 'join', 'join.key'), keyPem);
  const before = await readFile(found.configFile, 'utf8');
  const asked = [
    'join',
    '--config',
    found.configFile,
    '--cp-url',
    'https://127.0.25.40:9',
    '--token',
    TOKEN,
    '--timeout',
    '1s',
  ];
  const expectUntouched = async () => {
    expect(await readJoinerState(found.dataDir)).toMatchObject({ name: 'n1', phase });
    expect(await readFile(found.configFile, 'utf8')).toBe(before);
  };
  return { ...found, answer, own: fingerprintOf(answer.caCertPem), asked, expectUntouched };
};

describe('quorated join beside an earlier join that is not finished', () => {
  it('refuses another name or another cluster, and names the earlier one', async () => {
    const { answer, own, asked, expectUntouched } = await admitted('earlier1', 'installed');
    for (const args of [
      ['--name', 'other', '--ca-fingerprint', own],
      ['--name', 'n1', '--ca-fingerprint', FINGERPRINT],
      ['--name', 'other', '--ca-fingerprint', own, '--force', '--check-only'],
    ]) {
      const refused = await runInside(...asked, ...args);
      expect(refused.code).toBe(73);
      expect(refused.stderr).toContain(
        `error JOIN_UNFINISHED: the earlier join to cluster ${answer.clusterId} as n1 (phase: installed) has not finished`,
      );
      expect(refused.stderr).toContain('--force');
      await expectUntouched();
    }
  });
});

/** Programs of their own, all at once: nearly all that they do is wait. */
describe.concurrent('quorated join, when the cluster does not answer,', () => {
  it('says only that, however often it tried', { timeout: 30_000 }, async () => {
    const { configFile } = await host('waits1');
    const to = ['--cp-url', 'https://127.0.24.152:9', '--ca-fingerprint', FINGERPRINT, '--token', TOKEN];
    // A dozen attempts, half a second apart.
    const refused = await quorated.run('join', '--config', configFile, '--name', 'n9', ...to, '--timeout', '6s');
    expect(refused.stderr).toMatch(/^error JOIN_UNREACHABLE: /);
    expect(refused.stderr).not.toContain('Warning');
  });

  it('undoes an earlier join when forced, tells that its cluster could not be told, and begins anew', async () => {
    const { dataDir, own, asked } = await admitted('waits2', 'installed');
    const forced = await quorated.run(...asked, '--name', 'other', '--ca-fingerprint', own, '--force');
    expect(forced.stdout).toMatch(
      /rolled back the earlier join to cluster \S+ as n1 .*\n.*failed to notify that cluster/,
    );
    expect(forced.stderr).toContain('error JOIN_UNREACHABLE');
    expect(await readJoinerState(dataDir)).toMatchObject({ name: 'other', phase: 'requested', answer: null });
  });

  it('leaves a member that may be a voter by now alone', async () => {
    const { own, asked, expectUntouched } = await admitted('waits3', 'started');
    expect((await quorated.run(...asked, '--name', 'other', '--ca-fingerprint', own, '--force')).stderr).toMatch(
      /error CONFLICT: .*may already be a voter/,
    );
    await expectUntouched();
  });
});

describe('quorated join --set', () => {
  const to = [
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
    ['a value that is none', 'etcd.quota_backend_bytes=many', 'CONFIG_INVALID', /quota_backend_bytes/],
    ['no setting', 'etcd.name', 'INVALID_INPUT', /key=value/],
  ] as const)('refuses %s', async (_title, set, code, text) => {
    const { configFile } = await host('set1');
    const before = await readFile(configFile, 'utf8');
    const refused = await runInside('join', '--config', configFile, '--name', 'n9', ...to, '--set', set);
    expect(refused.stderr).toContain(`error ${code}`);
    expect(refused.stderr).toMatch(text);
    expect(await readFile(configFile, 'utf8')).toBe(before);
  });

  it('blames the option that is wrong, and no line that the file does not have', async () => {
    const { configFile } = await host('set2');
    const refused = await runInside('join', '--config', configFile, '--name', 'bad name', ...to);
    expect(refused.stderr).toMatch(/error CONFIG_INVALID[\s\S]*\n {2}--name etcd\.name = "bad name": /);
    expect(refused.stderr).not.toContain(configFile);
  });

  it('says where it goes', async () => {
    expect((await runInside('join', '--help')).stdout).toMatch(
      /--set <key=value> +write a key to the configuration file/,
    );
  });
});

describe('quorated', () => {
  it('tells its version', async () => {
    expect((await quorated.run('version')).stdout).toBe(`quorated ${QUORATE_VERSION}\n`);
    expect((await quorated.run('--version')).stdout).toBe(`${QUORATE_VERSION}\n`);
  });

  it('names what it does not know', async () => {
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
