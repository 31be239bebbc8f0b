import { ConfigSchema } from '@quorate/core/config/schema';
import { describe, expect, it } from 'vitest';
import { resolvePaths } from './paths';
import { redactConfig } from './redact-config';

describe('resolvePaths', () => {
  it('derives all paths from the data directory', () => {
    expect(resolvePaths(ConfigSchema.parse({ data_dir: '/srv/q/' }), { isRoot: true })).toEqual({
      dataDir: '/srv/q',
      etcdDataDir: '/srv/q/etcd',
      caCertFile: '/srv/q/ca/cluster-ca.crt',
      caKeyFile: '/srv/q/ca/cluster-ca.key',
      clusterKeyFile: '/srv/q/ca/cluster.key',
      adminSocket: '/srv/q/admin.sock',
      backups: '/srv/q/backups',
    });
  });

  it('puts the admin socket in /run only for root with the default data directory', () => {
    expect(resolvePaths(ConfigSchema.parse({}), { isRoot: true }).adminSocket).toBe('/run/quorate/admin.sock');
    expect(resolvePaths(ConfigSchema.parse({}), { isRoot: false }).adminSocket).toBe('/var/lib/quorate/admin.sock');
  });

  it('uses explicitly configured paths', () => {
    const config = ConfigSchema.parse({
      etcd: { data_dir: '/e' },
      cluster_ca: { cert_file: '/c', key_file: '/k' },
      listeners: { admin_socket: { path: '/s' } },
    });
    expect(resolvePaths(config)).toMatchObject({
      etcdDataDir: '/e',
      caCertFile: '/c',
      caKeyFile: '/k',
      clusterKeyFile: '/cluster.key',
      adminSocket: '/s',
    });
  });

  it('makes relative paths absolute', () => {
    expect(resolvePaths(ConfigSchema.parse({ data_dir: 'x' })).etcdDataDir).toBe(`${process.cwd()}/x/etcd`);
  });
});

describe('redactConfig', () => {
  it('hides the token and formats durations without modifying the configuration', () => {
    const config = ConfigSchema.parse({ cluster_join: { cp_url: 'https://h:8443', token: 'secret' } });
    const redacted = redactConfig(config);
    expect(JSON.stringify(redacted)).not.toContain('"secret"');
    expect(redacted).toMatchObject({
      cluster_join: { token: '(hidden)', timeout: '30s' },
      membership: { evict_after: '5m' },
    });
    expect(config.cluster_join?.token).toBe('secret');
  });

  it('returns a valid configuration if there are no secrets', () => {
    const config = ConfigSchema.parse({ etcd: { heartbeat_interval: '50ms', election_timeout: '600ms' } });
    expect(ConfigSchema.parse(redactConfig(config))).toEqual(config);
  });
});
