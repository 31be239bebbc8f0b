import { isAppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { editConfigForJoin, type JoinEdit, nameFirstHost } from './edit-config-for-join';

const edit: JoinEdit = {
  name: 'quorate-1',
  cpUrl: 'https://10.0.0.10:8443',
  caFingerprint: `sha256:${'ab'.repeat(32)}`,
  tokenPath: '/var/lib/quorate/cluster-join-token',
};
const run = (text: string, overrides: Partial<JoinEdit> = {}): string =>
  editConfigForJoin(text, { ...edit, ...overrides }, 'quorate.yaml');

describe('editConfigForJoin', () => {
  it('preserves comments, key order and all other keys', () => {
    const before = `# Host 2, rack B
data_dir: /srv/quorate   # on the fast disk

etcd:
  # the name is set by hand
  name: quorate-0 # old
  mode: single
  binary: "/opt/etcd/etcd"

# listeners stay
listeners:
  public: { address: "0.0.0.0:9000" }
`;
    expect(run(before)).toBe(`# Host 2, rack B
data_dir: /srv/quorate # on the fast disk

etcd:
  # the name is set by hand
  name: quorate-1 # old
  mode: join
  binary: "/opt/etcd/etcd"

# listeners stay
listeners:
  public: { address: "0.0.0.0:9000" }
cluster_join:
  cp_url: https://10.0.0.10:8443
  token_path: /var/lib/quorate/cluster-join-token
  ca_fingerprint: sha256:${'ab'.repeat(32)}
`);
  });

  it.each(['', '# only a comment\n', 'etcd:\n', 'etcd:\ncluster_join:\n'])(
    'adds the join settings to a file without settings: %j',
    (text) => {
      expect(parse(run(text))).toEqual({
        etcd: { mode: 'join', name: 'quorate-1' },
        cluster_join: { cp_url: edit.cpUrl, token_path: edit.tokenPath, ca_fingerprint: edit.caFingerprint },
      });
      if (text.startsWith('#')) expect(run(text)).toContain('# only a comment');
    },
  );

  it('replaces earlier join settings, and removes an inline token and `initial_cluster`', () => {
    const before =
      'etcd:\n  mode: bootstrap\n  initial_cluster: n0=https://a:1\ncluster_join:\n  cp_url: https://old:8443\n  token: old\n  timeout: 1m\n';
    expect(parse(run(before, { clusterToken: 'blue', peerUrl: 'https://10.0.0.12:2380', timeout: '2m' }))).toEqual({
      etcd: { mode: 'join', name: 'quorate-1', peer_url: 'https://10.0.0.12:2380', cluster_token: 'blue' },
      cluster_join: {
        cp_url: edit.cpUrl,
        token_path: edit.tokenPath,
        ca_fingerprint: edit.caFingerprint,
        timeout: '2m',
      },
    });
    expect(parse(run(before)).cluster_join.timeout).toBe('1m');
  });

  it('is idempotent', () => {
    const edited = run('# c\netcd: { name: a }\n');
    expect(run(edited)).toBe(edited);
  });

  it('quotes a name that YAML would parse as a number', () => {
    expect(parse(run('', { name: '12' })).etcd.name).toBe('12');
  });

  it("writes extra settings at any depth, keeps existing ones, and gives the join's keys priority", () => {
    const settings = [
      { key: 'data_dir', value: '/srv/q' },
      { key: 'listeners.public.address', value: '0.0.0.0:9000' },
      { key: 'etcd.quota_backend_bytes', value: 1024 },
      { key: 'etcd.name', value: 'other' },
      { key: 'workers.backup.enabled', value: true },
    ];
    const before = '# top\nlisteners:\n  public: { tls: "off" } # plain\nworkers:\n  backup:\n';
    const text = run(before, { settings });
    expect(text).toContain('# plain');
    expect(parse(text)).toMatchObject({
      data_dir: '/srv/q',
      listeners: { public: { tls: 'off', address: '0.0.0.0:9000' } },
      etcd: { quota_backend_bytes: 1024, name: 'quorate-1', mode: 'join' },
      workers: { backup: { enabled: true } },
    });
    expect(run(text, { settings })).toBe(text);
  });

  it('rejects invalid YAML', () => {
    try {
      run('etcd: [1\n');
      expect.unreachable();
    } catch (error) {
      expect(isAppError(error, 'CONFIG_INVALID')).toBe(true);
    }
  });
});

describe('nameFirstHost', () => {
  it.each(['', '# A comment.\n', 'etcd:\n', 'etcd: { mode: single }\n'])('adds the host name to %j', (text) => {
    expect(nameFirstHost(text, 'Rack1.example.org')).toMatch(/^etcd:\s.*name: rack1\b/ms);
  });

  it.each([
    ['etcd: {name: chosen}', 'rack1'],
    ['', 'localhost.localdomain'],
    ['', '(none)'],
  ])('does not change %j on the host %s', (text, hostName) => {
    expect(nameFirstHost(text, hostName)).toBe(text);
  });
});
