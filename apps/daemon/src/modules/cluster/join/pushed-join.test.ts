import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  adoptedBy,
  describePushedJoin,
  endPushedJoin,
  type PushedJoin,
  readPushedJoin,
  withPushedJoin,
  writePushedJoin,
} from './pushed-join';

const CLUSTER_CA = `sha256:${'c1'.repeat(32)}`;
const OWN_CA = `sha256:${'0f'.repeat(32)}`;
const NOON_MS = Date.UTC(2026, 0, 15, 12);
const ERROR = { code: 'JOIN_NAME_TAKEN', message: 'the name is taken', hint: 'Choose another.' };

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-pushed-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const pushed = (part: Partial<PushedJoin> = {}): PushedJoin => ({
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
  askedAtMs: NOON_MS,
  endedAtMs: null,
  error: null,
  lines: [],
  ...part,
});
const config = (etcd: object = {}, part: object = {}): Config =>
  ConfigSchema.parse({ ...part, etcd: { name: 'fresh', ...etcd } });
const boot = (facts: { hasSidecar?: boolean; caFingerprint?: string | null; config?: Config }) =>
  withPushedJoin(facts.config ?? config(), {
    nowMs: NOON_MS + 5_000,
    dataDir,
    hasSidecar: facts.hasSidecar ?? false,
    caFingerprint: facts.caFingerprint ?? OWN_CA,
  });

describe('the configuration of a host that was asked to join', () => {
  it('is its own while nobody ever asked', async () => {
    const own = config();
    expect(await boot({ config: own })).toBe(own);
  });

  it('asks for that very join while it is under way, whatever the file says', async () => {
    await writePushedJoin(dataDir, pushed());
    const file = config(
      { mode: 'bootstrap', initial_cluster: 'fresh=https://10.0.0.9:2380' },
      { cluster_join: { cp_url: 'https://old:8443', token: 'qrt_old', timeout: '7s' } },
    );
    const { etcd, cluster_join: block } = await boot({ hasSidecar: true, config: file });
    expect(etcd).toMatchObject({ mode: 'join', name: 'rack-4', cluster_token: 'blue' });
    expect(etcd).not.toHaveProperty('initial_cluster');
    expect(block).toEqual({
      cp_url: 'https://10.0.0.1:8443,https://10.0.0.2:8443',
      token_path: '/var/lib/quorate/cluster-join-token',
      ca_fingerprint: CLUSTER_CA,
      timeout: 7_000,
    });
  });

  it('keeps the name and the cluster token that the join gave it', async () => {
    await writePushedJoin(dataDir, pushed({ phase: 'joined' }));
    const file = config({ peer_url: 'https://10.0.0.9:2380' });
    expect(await boot({ caFingerprint: CLUSTER_CA, config: file })).toEqual({
      ...file,
      etcd: { ...file.etcd, name: 'rack-4', cluster_token: 'blue' },
    });
  });

  it('decides by itself again once somebody changed the name in it, or asks for a join of its own', async () => {
    await writePushedJoin(dataDir, pushed({ phase: 'joined' }));
    const files = [config({ name: 'rack-9' }), { ...config(), etcd: { ...config().etcd, mode: 'join' as const } }];
    for (const file of files) expect(await boot({ caFingerprint: CLUSTER_CA, config: file })).toBe(file);
  });

  it('is its own again when the join failed', async () => {
    await writePushedJoin(dataDir, pushed());
    expect(await endPushedJoin(dataDir, { phase: 'failed', nowMs: NOON_MS, error: ERROR, lines: ['fail name'] })).toBe(
      true,
    );
    const own = config();
    expect(await boot({ config: own })).toBe(own);
  });

  it('is what an earlier pushed join had left when a later one failed', async () => {
    const before = adoptedBy(pushed({ phase: 'joined' }));
    await writePushedJoin(
      dataDir,
      pushed({ phase: 'failed', caFingerprint: OWN_CA, name: 'other', before, error: ERROR }),
    );
    expect((await boot({ caFingerprint: CLUSTER_CA })).etcd.name).toBe('rack-4');
  });

  it('is not touched by a file that cannot be understood', async () => {
    await writeFile(join(dataDir, 'pushed-join.json'), '{"v":1,"phase":');
    const own = config();
    expect(await boot({ config: own, hasSidecar: true })).toBe(own);
  });
});

describe('a crash between the end of a pushed join and the word of it', () => {
  it('is made good by the CA on disk: a member of that cluster has joined', async () => {
    await writePushedJoin(dataDir, pushed());
    expect((await boot({ caFingerprint: CLUSTER_CA })).etcd).toMatchObject({ mode: 'single', name: 'rack-4' });
    expect(await readPushedJoin(dataDir)).toMatchObject({ phase: 'joined', endedAtMs: NOON_MS + 5_000 });
  });

  it('is made good by the CA on disk: a host with its own has failed', async () => {
    await writePushedJoin(dataDir, pushed());
    expect((await boot({})).etcd.name).toBe('fresh');
    expect(await readPushedJoin(dataDir)).toMatchObject({ phase: 'failed', error: { code: 'JOIN_ROLLED_BACK' } });
  });
});

describe('the end of a pushed join', () => {
  it('is told once: what came first stays', async () => {
    await writePushedJoin(dataDir, pushed());
    await endPushedJoin(dataDir, { phase: 'failed', nowMs: NOON_MS, error: ERROR, lines: [] });
    expect(await endPushedJoin(dataDir, { phase: 'joined', nowMs: NOON_MS })).toBe(false);
    expect(await readPushedJoin(dataDir)).toMatchObject({ phase: 'failed', error: ERROR });
  });

  it('tells why, and what the failed run had reported instead of what the present one does', async () => {
    await writePushedJoin(dataDir, pushed());
    await endPushedJoin(dataDir, { phase: 'failed', nowMs: NOON_MS, error: ERROR, lines: ['fail name (cluster)'] });
    expect(describePushedJoin(await readPushedJoin(dataDir), ['ready'])).toEqual({
      phase: 'failed',
      tokenId: 'aaaabbbbcc',
      name: 'rack-4',
      lines: ['fail name (cluster)'],
      error: ERROR,
      askedAt: '2026-01-15T12:00:00.000Z',
      endedAt: '2026-01-15T12:00:00.000Z',
    });
  });

  it('never holds the token', async () => {
    await writePushedJoin(dataDir, pushed());
    expect(await readFile(join(dataDir, 'pushed-join.json'), 'utf8')).not.toContain('qrt_join');
  });
});
