// Tests `resolveHost` with the real etcd binary and disk. A local TCP server stands in for another member.

import { setMaxListeners } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';
import { QUORATE_VERSION } from '@quorate/core/version';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ReplicaPaths, resolvePaths } from '../config/paths';
import type { CachedMember } from '../modules/cluster/status/member-cache';
import { writeIdentity } from '../modules/cluster/supervisor/identity';
import { resolveHost, toInstallPaths, toJoinHost, toJoinRequest } from './host';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const FINGERPRINT = `sha256:${'ab'.repeat(32)}`;

let dataDir: string;
let peerServer: Server;
let peerServerUrl = '';
beforeAll(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-host-'));
  peerServer = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => peerServer.listen({ host: '127.0.24.171', port: 0 }, resolve));
  const bound = peerServer.address();
  peerServerUrl = `https://127.0.24.171:${typeof bound === 'object' && bound !== null ? bound.port : 0}`;
});
afterAll(async () => {
  peerServer?.close();
  await rm(dataDir, { recursive: true, force: true });
});

const buildConfig = (overrides: { etcd?: object; cluster_join?: object; cluster_ca?: object } = {}): Config =>
  ConfigSchema.parse({
    data_dir: dataDir,
    ...overrides,
    etcd: { name: 'n1', peer_url: 'https://127.0.24.172:2380', ...overrides.etcd },
  });
const paths = (hostConfig: Config): ReplicaPaths => resolvePaths(hostConfig, { isRoot: false });
const resolve = (hostConfig: Config, peers: readonly CachedMember[] = [], searchPath = testPath()) =>
  resolveHost(hostConfig, { paths: paths(hostConfig), searchPath, peers }, NEVER);
const peer = (name: string, url: string): CachedMember => ({
  id: 'b',
  name,
  peerUrls: [url],
  role: 'voter',
  replicaUrl: null,
  publicUrl: null,
});

describe('resolveHost', () => {
  it('resolves the URLs, the etcd binary and the timers', async () => {
    const host = await resolve(buildConfig());
    expect(host.urls).toMatchObject({ peer: 'https://127.0.24.172:2380', replica: 'https://127.0.24.172:8443' });
    expect(host.binary).toMatch(/etcd$/);
    expect(host.etcdVersion).toMatch(/^3\.[5-9]\.\d+/);
    expect(host.timers).toEqual({ heartbeatMs: 100, electionMs: 1_000 });
  });

  it('chooses a reachable address if none is configured', async () => {
    const { urls } = await resolve(buildConfig({ etcd: { peer_url: 'auto' } }));
    expect(urls.peer).toMatch(/^https:\/\/\d+\.\d+\.\d+\.\d+:2380$/);
    expect(new URL(urls.replica).hostname).toBe(new URL(urls.peer).hostname);
  });

  it('fails if the etcd binary is missing or is not etcd', async () => {
    await expect(resolve(buildConfig(), [], '/nonexistent')).rejects.toMatchObject({ code: 'ETCD_NOT_FOUND' });
    const impostor = join(dataDir, 'impostor');
    await writeFile(impostor, '#!/bin/sh\necho "no version"\n', { mode: 0o755 });
    await expect(resolve(buildConfig({ etcd: { binary: impostor } }))).rejects.toThrow();
  });
});

describe('timers', () => {
  /**
   * Timers that are long enough for any disk. The disk's latency is really measured, and other tests run in parallel.
   */
  const slowTimers = { heartbeat_interval: '2s', election_timeout: '20s' };

  it('can be configured if the disk and network latency allow it', async () => {
    const { timers } = await resolve(buildConfig({ etcd: slowTimers }), [peer('n2', peerServerUrl)]);
    expect(timers).toEqual({ heartbeatMs: 2_000, electionMs: 20_000 });
  });

  it('are rejected if they can never be safe', async () => {
    const etcd = { heartbeat_interval: '300ms', election_timeout: '1s' };
    await expect(resolve(buildConfig({ etcd }))).rejects.toMatchObject({
      code: 'TIMER_PROFILE_UNSAFE',
      message: expect.stringContaining('300 ms'),
    });
  });

  it('are kept for a member that has served, regardless of the measured latency', async () => {
    const identity = {
      v: 1 as const,
      clusterId: 'a'.repeat(16),
      memberName: 'n1',
      generation: 1,
      peerUrl: 'https://n1:2380',
      joinId: null,
      hasServed: true,
    };
    await writeIdentity(dataDir, identity);
    const { timers, timersWarning } = await resolve(
      buildConfig({ etcd: { heartbeat_interval: '1ms', election_timeout: '10ms' } }),
    );
    await rm(join(dataDir, 'identity.json'));
    expect(timers).toEqual({ heartbeatMs: 1, electionMs: 10 });
    expect(timersWarning === null || timersWarning.includes('fsync latency')).toBe(true);
  });

  it("default to etcd's values in the auto profile if no round-trip time is known", async () => {
    expect((await resolve(buildConfig({ etcd: { timer_profile: 'auto' } }))).timers).toEqual({
      heartbeatMs: 100,
      electionMs: 1_000,
    });
  });

  it('ignore unreachable members and the local member when measuring latency', async () => {
    const { timers } = await resolve(buildConfig({ etcd: slowTimers }), [
      peer('n2', 'https://127.0.24.173:9'),
      peer('n1', 'https://127.0.24.173:9'),
    ]);
    expect(timers.heartbeatMs).toBe(2_000);
  });
});

describe('the fsync measurement', () => {
  it("uses etcd's data directory", async () => {
    const etcd = { heartbeat_interval: '200ms', election_timeout: '2s', data_dir: '/proc/quorate' };
    await expect(resolve(buildConfig({ etcd }), [peer('n2', peerServerUrl)])).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      data: { dir: '/proc' },
    });
  });
});

describe('join parameters', () => {
  it("describe the host's name, versions and paths", async () => {
    const hostConfig = buildConfig({
      etcd: { cluster_token: 'blue', data_dir: '/srv/etcd' },
      cluster_ca: { cert_file: '/etc/quorate/ca.crt' },
    });
    const host = toJoinHost(hostConfig, paths(hostConfig), { ...(await resolve(hostConfig)), etcdVersion: '3.5.16' });
    expect(host).toMatchObject({
      name: 'n1',
      clusterToken: 'blue',
      versions: { quorate: QUORATE_VERSION, etcd: '3.5.16' },
      replicaAddress: { host: '::', port: 8443 },
    });
    expect(host.paths).toEqual({
      dataDir,
      etcdDir: '/srv/etcd',
      caCertFile: '/etc/quorate/ca.crt',
      caKeyFile: join(dataDir, 'ca', 'cluster-ca.key'),
      clusterKeyFile: join(dataDir, 'ca', 'cluster.key'),
      pkiDir: join(dataDir, 'pki'),
    });
    expect(toInstallPaths(paths(hostConfig))).toEqual(host.paths);
  });

  it('contain every configured URL, and the token or its file', () => {
    const section = { cp_url: 'https://a:8443, https://b:8443', ca_fingerprint: FINGERPRINT, timeout: '5s' };
    expect(toJoinRequest(buildConfig({ cluster_join: { ...section, token_path: '/etc/quorate/token' } }))).toEqual({
      urls: ['https://a:8443', 'https://b:8443'],
      caFingerprint: FINGERPRINT,
      token: { path: '/etc/quorate/token' },
      timeoutMs: 5_000,
    });
    expect(toJoinRequest(buildConfig({ cluster_join: { ...section, token: 'qrt_join_x' } })).token).toEqual({
      text: 'qrt_join_x',
    });
  });

  it('require a cluster URL and a CA fingerprint', () => {
    expect(() => toJoinRequest(buildConfig())).toThrow(expect.objectContaining({ code: 'CONFIG_INVALID' }));
    expect(() => toJoinRequest(buildConfig({ cluster_join: { cp_url: 'https://a:8443', token: 'x' } }))).toThrow(
      expect.objectContaining({ code: 'CONFIG_INVALID' }),
    );
  });
});
