import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  allowVms,
  currentOverrides,
  describePushedJoin,
  finishPushedJoin,
  type PushedJoin,
  readPushedJoin,
  withPushedJoin,
  writePushedJoin,
} from './pushed-join';
import { saveRejoinTicket } from './rejoin-ticket';

const CLUSTER_CA = `sha256:${'c1'.repeat(32)}`;
const OWN_CA = `sha256:${'0f'.repeat(32)}`;
const NOON_MS = Date.UTC(2026, 0, 15, 12);
const ERROR = { code: 'JOIN_NAME_TAKEN', message: 'the name is taken', hint: 'Choose another.' };

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-pushed-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const makePushedJoin = (overrides: Partial<PushedJoin> = {}): PushedJoin => ({
  v: 1,
  phase: 'pending',
  tokenId: 'aaaabbbbcc',
  tokenPath: '/var/lib/quorate/cluster-join-token',
  cpUrls: ['https://10.0.0.1:8443', 'https://10.0.0.2:8443'],
  caFingerprint: CLUSTER_CA,
  name: 'rack-4',
  formerName: 'fresh',
  clusterToken: 'blue',
  before: null,
  requestedAtMs: NOON_MS,
  endedAtMs: null,
  error: null,
  lines: [],
  ...overrides,
});
const config = (etcd: object = {}, overrides: object = {}): Config =>
  ConfigSchema.parse({ ...overrides, etcd: { name: 'fresh', ...etcd } });
const boot = (options: {
  hasJoinState?: boolean;
  caFingerprint?: string | null;
  memberName?: string;
  config?: Config;
}) =>
  withPushedJoin(options.config ?? config(), {
    nowMs: NOON_MS + 5_000,
    dataDir,
    hasJoinState: options.hasJoinState ?? false,
    caFingerprint: options.caFingerprint ?? OWN_CA,
    memberName: options.memberName ?? 'fresh',
  });

describe('withPushedJoin', () => {
  it('returns the configuration unchanged if no join was pushed', async () => {
    const localConfig = config();
    expect(await boot({ config: localConfig })).toBe(localConfig);
  });

  it('overrides the join settings of the configuration file while the join is pending', async () => {
    await writePushedJoin(dataDir, makePushedJoin());
    const file = config(
      { mode: 'bootstrap', initial_cluster: 'fresh=https://10.0.0.9:2380' },
      { cluster_join: { cp_url: 'https://old:8443', token: 'qrt_old', timeout: '7s' } },
    );
    const { etcd, cluster_join: clusterJoin } = await boot({ hasJoinState: true, config: file });
    expect(etcd).toMatchObject({ mode: 'join', name: 'rack-4', cluster_token: 'blue' });
    expect(etcd).not.toHaveProperty('initial_cluster');
    expect(clusterJoin).toEqual({
      cp_url: 'https://10.0.0.1:8443,https://10.0.0.2:8443',
      token_path: '/var/lib/quorate/cluster-join-token',
      ca_fingerprint: CLUSTER_CA,
      timeout: 7_000,
    });
  });

  it('keeps the name and the cluster token of a successful join', async () => {
    await writePushedJoin(dataDir, makePushedJoin({ phase: 'joined' }));
    const file = config({ peer_url: 'https://10.0.0.9:2380' });
    expect(await boot({ caFingerprint: CLUSTER_CA, config: file })).toEqual({
      ...file,
      etcd: { ...file.etcd, name: 'rack-4', cluster_token: 'blue' },
    });
  });

  it('runs no VMs if the invitation allowed none, also after a rejoin, until they are allowed again', async () => {
    const file = config({}, { node: { enabled: true } });
    const runsVms = async (hasJoinState: boolean, caFingerprint = CLUSTER_CA) =>
      (await boot({ hasJoinState, caFingerprint, config: file })).node.enabled;
    const pushed = makePushedJoin({ vms: false });
    await writePushedJoin(dataDir, { ...pushed, phase: 'failed' });
    expect(await runsVms(false, OWN_CA)).toBe(true);
    await writePushedJoin(dataDir, pushed);
    expect([await runsVms(true), await runsVms(false)]).toEqual([false, false]);
    await saveRejoinTicket({ ...pushed, dataDir, nowMs: NOON_MS }, { ...pushed, token: 'secret' });
    expect([await runsVms(true), await runsVms(false)]).toEqual([false, false]);
    await allowVms(dataDir);
    expect(await runsVms(false)).toBe(true);
  });

  it('keeps the name of a successful join after the cluster has rotated its CA', async () => {
    await writePushedJoin(dataDir, makePushedJoin({ phase: 'joined' }));
    const caFingerprint = `sha256:${'7e'.repeat(32)}`;
    expect((await boot({ caFingerprint, memberName: 'rack-4' })).etcd.name).toBe('rack-4');
    expect((await boot({ caFingerprint, memberName: 'fresh' })).etcd.name).toBe('fresh');
  });

  it('stops overriding once the configuration has a different name or requests its own join', async () => {
    await writePushedJoin(dataDir, makePushedJoin({ phase: 'joined' }));
    const files = [config({ name: 'rack-9' }), { ...config(), etcd: { ...config().etcd, mode: 'join' as const } }];
    for (const file of files) expect(await boot({ caFingerprint: CLUSTER_CA, config: file })).toBe(file);
  });

  it('returns the configuration unchanged after a failed join', async () => {
    await writePushedJoin(dataDir, makePushedJoin());
    expect(
      await finishPushedJoin(dataDir, { phase: 'failed', nowMs: NOON_MS, error: ERROR, lines: ['fail name'] }),
    ).toBe(true);
    const localConfig = config();
    expect(await boot({ config: localConfig })).toBe(localConfig);
  });

  it('restores the overrides of an earlier pushed join if a later one failed', async () => {
    const before = currentOverrides(makePushedJoin({ phase: 'joined' }));
    await writePushedJoin(
      dataDir,
      makePushedJoin({ phase: 'failed', caFingerprint: OWN_CA, name: 'other', before, error: ERROR }),
    );
    expect((await boot({ caFingerprint: CLUSTER_CA })).etcd.name).toBe('rack-4');
  });

  it('ignores a file that cannot be parsed', async () => {
    await writeFile(join(dataDir, 'pushed-join.json'), '{"v":1,"phase":');
    const localConfig = config();
    expect(await boot({ config: localConfig, hasJoinState: true })).toBe(localConfig);
  });
});

describe('a crash before the result of a pushed join was recorded', () => {
  it('marks the join as successful if the CA on disk belongs to the cluster', async () => {
    await writePushedJoin(dataDir, makePushedJoin());
    expect((await boot({ caFingerprint: CLUSTER_CA })).etcd).toMatchObject({ mode: 'single', name: 'rack-4' });
    expect(await readPushedJoin(dataDir)).toMatchObject({ phase: 'joined', endedAtMs: NOON_MS + 5_000 });
  });

  it('marks the join as failed if the host still has its own CA', async () => {
    await writePushedJoin(dataDir, makePushedJoin());
    expect((await boot({})).etcd.name).toBe('fresh');
    expect(await readPushedJoin(dataDir)).toMatchObject({ phase: 'failed', error: { code: 'JOIN_ROLLED_BACK' } });
  });
});

describe('finishPushedJoin', () => {
  it('keeps the first recorded result', async () => {
    await writePushedJoin(dataDir, makePushedJoin());
    await finishPushedJoin(dataDir, { phase: 'failed', nowMs: NOON_MS, error: ERROR, lines: [] });
    expect(await finishPushedJoin(dataDir, { phase: 'joined', nowMs: NOON_MS })).toBe(false);
    expect(await readPushedJoin(dataDir)).toMatchObject({ phase: 'failed', error: ERROR });
  });

  it('stores the error and the output of the failed run, which replaces the output of the current run', async () => {
    await writePushedJoin(dataDir, makePushedJoin());
    await finishPushedJoin(dataDir, { phase: 'failed', nowMs: NOON_MS, error: ERROR, lines: ['fail name (cluster)'] });
    expect(describePushedJoin(await readPushedJoin(dataDir), ['ready'])).toEqual({
      phase: 'failed',
      tokenId: 'aaaabbbbcc',
      name: 'rack-4',
      lines: ['fail name (cluster)'],
      error: ERROR,
      requestedAt: '2026-01-15T12:00:00.000Z',
      endedAt: '2026-01-15T12:00:00.000Z',
    });
  });

  it('never stores the token', async () => {
    await writePushedJoin(dataDir, makePushedJoin());
    expect(await readFile(join(dataDir, 'pushed-join.json'), 'utf8')).not.toContain('qrt_join');
  });
});
