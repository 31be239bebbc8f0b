/**
 * Follows the Otherix pages "High availability" and "Backups" from top to bottom. The configuration blocks, commands,
 * addresses and paths are those of the pages, with `quorate` for `otherix` and `quorated` for `otherix-api`.
 */
import { cpSync, existsSync, readdirSync } from 'node:fs';
import { ClusterStatusSchema, MemberListSchema } from '@quorate/core/api/cluster';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { describe, expect, it } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import { expectStatus } from '../harness/operator';
import { waitFor } from '../harness/wait-for';
import { dieAt } from './failpoints';
import { type Host, useHosts } from './specification-hosts';

type JoinToken = { readonly plaintext: string; readonly caFingerprint: string };

const API_YAML = '/etc/quorate/api.yaml';
const TOKEN_FILE = '/etc/quorate/cluster-join-token';
const CA_DIR = '/var/lib/quorate/ca';
const BACKUP_DIR = '/var/backups/quorate-etcd';
const INITIAL_CLUSTER =
  'quorate-0=https://10.0.0.10:2380,quorate-1=https://10.0.0.11:2380,quorate-2=https://10.0.0.12:2380';
const TIMEOUT_MS = 60_000;

const formatBootstrapBlock = ({ name, address }: Host) => `etcd:
  mode: bootstrap
  name: ${name}
  peer_url: https://${address}:2380
  client_url: http://${address}:2379
  cluster_token: my-cluster
  initial_cluster: "${INITIAL_CLUSTER}"
`;

const formatJoinBlock = ({ caFingerprint }: JoinToken) => `etcd:
  mode: join
  name: quorate-2
  peer_url: https://10.0.0.12:2380
  client_url: http://10.0.0.12:2379
  cluster_token: my-cluster
cluster_join:
  cp_url: https://10.0.0.10:8443
  token_path: ${TOKEN_FILE}
  ca_fingerprint: ${caFingerprint}
  timeout: 30s
`;

const BACKUP_BLOCK = `workers:
  backup:
    enabled: true
    interval: 6h
    dir: ${BACKUP_DIR}
    retention: 7
`;

const formatJoinCommand = ({ plaintext, caFingerprint }: JoinToken, options: string) => `
umask 077; printf '%s\\n' '${plaintext}' > ${TOKEN_FILE}
quorated join --cp-url https://10.0.0.10:8443 --token-path ${TOKEN_FILE} --ca-fingerprint ${caFingerprint} ${options}`;

const startAll = async (hosts: readonly Host[]) => {
  for (const host of hosts) host.start();
  await Promise.all(hosts.map((host) => host.waitReady()));
};

const expectStartToFail = async (host: Host, code: string) => {
  host.start();
  await expect.poll(host.output, { timeout: TIMEOUT_MS }).toContain(code);
  expect(host.log().map(({ msg }) => msg)).not.toContain('ready');
  await host.stop();
};

const createApiToken = async (host: Host): Promise<string> => {
  await host.run('quorated init --user admin --api-token /run/api-token');
  return host.read('/run/api-token').trim();
};

const createJoinToken = async (host: Host) =>
  CreateJoinTokenOutputSchema.parse(JSON.parse(await host.run('quorate cluster join-token create --output json')));

const findMemberId = async (host: Host, address: string) => {
  const { members } = MemberListSchema.parse(JSON.parse(await host.run('quorate cluster member list --output json')));
  return members.find(({ peerUrls }) => peerUrls.includes(`https://${address}:2380`))?.id;
};

/** Waits until `GET /v1/cluster/members` lists exactly these hosts, all as ready voters. */
const waitForVoters = (hosts: readonly [Host, ...Host[]], token: string) =>
  expect
    .poll(
      async () => {
        const response = await hosts[0].call({ path: '/v1/cluster/members', token });
        const { members } = MemberListSchema.parse(expectStatus('listing the members', response, 200));
        return members.map(({ name, role, phase }) => `${name} ${role} ${phase}`).sort();
      },
      { timeout: TIMEOUT_MS, interval: 200 },
    )
    .toEqual(hosts.map(({ name }) => `${name} voter ready`));

/** Prepares a join, and lets the daemon die when it has received the CA, before etcd has started. */
const interruptJoin = async (host: Host, command: string) => {
  await host.run(`${command} --no-restart`);
  host.start(dieAt('joiner:installed'));
  expect((await host.exited()).signal).toBe('SIGKILL');
};

const listSnapshots = (host: Host): string[] =>
  readdirSync(host.locate(BACKUP_DIR)).filter((name) => /^quorate-\d{8}T\d{6}Z-[0-9a-f]{8}\.db$/.test(name));

describe.runIf(await hasNamespaces())('the Otherix pages', { timeout: 180_000 }, () => {
  const getHosts = useHosts();
  let apiToken = '';

  describe('the modes', () => {
    it('does not bootstrap without a CA on disk', async () => {
      const hosts = getHosts();
      for (const host of hosts) host.write(API_YAML, formatBootstrapBlock(host));
      await expectStartToFail(hosts[0], 'CA_MISSING');
      expect(existsSync(hosts[0].locate(`${CA_DIR}/cluster-ca.key`))).toBe(false);
    });

    it('bootstraps three replicas from api.yaml, and keeps the client port private', async () => {
      const hosts = getHosts();
      const [first, second, third] = hosts;
      await first.run('quorated ca init');
      for (const host of [second, third]) cpSync(first.locate(CA_DIR), host.locate(CA_DIR), { recursive: true });
      await startAll(hosts);
      apiToken = await createApiToken(first);
      await waitForVoters(hosts, apiToken);
      expect(second.log()).toContainEqual(
        expect.objectContaining({ configured: 'http://10.0.0.11:2379', url: 'https://127.0.0.1:2379' }),
      );
      expect((await second.run('ss -Hltn sport = :2379')).match(/\S+:2379/g)).toEqual(['127.0.0.1:2379']);
      const plain = await second.attempt('etcdctl --endpoints http://127.0.0.1:2379 --command-timeout 1s member list');
      expect(plain.code).toBe(1);
    });

    it('joins a replica with the cluster_join block', async () => {
      const hosts = getHosts();
      const [first, , third] = hosts;
      await first.run(`quorate cluster member remove ${await findMemberId(first, third.address)} --force --yes`);
      await third.reinstall();
      const request = { path: '/v1/nodes/join-tokens', token: apiToken, body: { kind: 'cluster' } };
      const response = await first.call({ method: 'POST', ...request });
      const token = CreateJoinTokenOutputSchema.parse(expectStatus('creating a join token', response, 201));
      third.write(TOKEN_FILE, `${token.plaintext}\n`);
      third.write(API_YAML, formatJoinBlock(token));
      await startAll([third]);
      await waitForVoters(hosts, apiToken);
      expect(existsSync(third.locate(TOKEN_FILE))).toBe(false);
    });

    it('starts in single mode without any settings', async () => {
      const hosts = getHosts();
      const [first, second] = hosts;
      await Promise.all(hosts.map((host) => host.reinstall()));
      second.write(API_YAML, 'etcd:\n  mode: single\n');
      await startAll([first, second]);
      apiToken = await createApiToken(first);
      await waitForVoters([first], apiToken);
    });
  });

  describe('growing from single to HA', () => {
    let token: JoinToken;

    it('prints a join token and the CA fingerprint', async () => {
      const text = await getHosts()[0].run('quorate cluster join-token create --max-uses 2 --output text');
      const [plaintext = ''] = /qrt_join_\S+/.exec(text) ?? [];
      const [caFingerprint = ''] = /sha256:[0-9a-f]{64}/.exec(text) ?? [];
      token = { plaintext, caFingerprint };
      expect(text).toContain('2 uses');
    });

    it('rejects a wrong token and a name collision, and joins when the command is corrected', async () => {
      const [first, second] = getHosts();
      const revoked = await createJoinToken(first);
      await first.run(`quorate cluster join-token revoke ${revoked.token.id}`);
      const wrongToken = await second.attempt(formatJoinCommand(revoked, '--name quorate-1'));
      expect(wrongToken.stderr).toContain('JOIN_TOKEN_INVALID');
      const wrongName = await second.attempt(formatJoinCommand(token, '--name quorate-0'));
      expect(wrongName.stderr).toContain('JOIN_NAME_TAKEN');
      expect(await second.run(formatJoinCommand(token, '--name quorate-1'))).toContain('joined the cluster as a voter');
      await waitForVoters([first, second], apiToken);
      expect(second.read(API_YAML)).toMatch(/mode: join\n +name: quorate-1\ncluster_join:/);
      expect(existsSync(second.locate(TOKEN_FILE))).toBe(false);
    });

    it('evicts the learner of an abandoned join', async () => {
      const [first, second, third] = getHosts();
      const { plaintext, caFingerprint } = await createJoinToken(first);
      const command = `quorated join --cp-url https://10.0.0.10:8443 --token ${plaintext} --ca-fingerprint ${caFingerprint}`;
      await interruptJoin(third, `${command} --name abandoned --config ${API_YAML} --token-dest ${TOKEN_FILE}`);
      const row = await waitFor(async () => /^.*learner.*$/m.exec(await first.run('quorate cluster member list')), {
        timeoutMs: TIMEOUT_MS,
        description: 'the learner to be listed',
      });
      await first.run(`quorate cluster member remove ${/\b[0-9a-f]{12,16}\b/.exec(row[0])} --yes`);
      await waitForVoters([first, second], apiToken);
      await third.reinstall();
    });

    it('finishes a partial join after the CA and the etcd directory were removed', async () => {
      const hosts = getHosts();
      const [first, , third] = hosts;
      await interruptJoin(third, formatJoinCommand(token, `--config ${API_YAML}`));
      await third.run(`rm ${CA_DIR}/cluster-ca.crt; rm -rf ${CA_DIR}/cluster-ca.key /var/lib/quorate/etcd`);
      await third.run(formatJoinCommand(await createJoinToken(first), ''));
      await startAll([third]);
      await waitForVoters(hosts, apiToken);
    });
  });

  describe('backups', () => {
    it('rejects a negative retention or interval', async () => {
      const [first] = getHosts();
      first.write(API_YAML, BACKUP_BLOCK.replace('6h', '-6h').replace('7', '-7'));
      const { stderr } = await first.attempt('quorated config check');
      expect(stderr).toMatch(/api\.yaml:4 workers\.backup\.interval.*api\.yaml:6 workers\.backup\.retention/s);
    });

    it('writes periodic snapshots to the configured directory', async () => {
      const hosts = getHosts();
      const [first] = hosts;
      await first.run('quorate kv put greeting saved');
      first.write(API_YAML, BACKUP_BLOCK);
      await first.stop();
      await startAll([first]);
      await waitForVoters(hosts, apiToken);
      const snapshot = await waitFor(() => listSnapshots(first).sort().at(-1), {
        timeoutMs: TIMEOUT_MS,
        description: `a snapshot in ${BACKUP_DIR}`,
      });
      await first.run(`etcdutl snapshot status ${BACKUP_DIR}/${snapshot}`);
    });

    it('saves a snapshot with etcdctl', async () => {
      const [first, second, third] = getHosts();
      await first.run(`pki=/var/lib/quorate/pki
etcdctl --endpoints https://127.0.0.1:2379 --cacert $pki/client-ca.crt --cert $pki/client.crt --key $pki/client.key \\
  snapshot save /var/manual.db`);
      for (const host of [second, third]) cpSync(first.locate('/var/manual.db'), host.locate('/var/manual.db'));
      await first.run('quorate kv put greeting lost');
    });

    it('refuses to start with a CA that does not belong to the data', async () => {
      const [, , third] = getHosts();
      await third.stop();
      const config = third.read(API_YAML);
      third.write(API_YAML, `${config}cluster_ca:\n  cert_file: /var/other/ca.crt\n  key_file: /var/other/ca.key\n`);
      await third.run('quorated ca init --set data_dir=/var/other');
      await expectStartToFail(third, 'CA_DIVERGED');
      third.write(API_YAML, config);
    });

    it('restores three replicas with etcdutl, in place and into a new etcd.data_dir', async () => {
      const hosts = getHosts();
      const [first, second, third] = hosts;
      await Promise.all(hosts.map((host) => host.stop()));
      const restore = (host: Host, dataDir: string) =>
        host.run(`etcdutl snapshot restore /var/manual.db --data-dir ${dataDir} --name ${host.name} \\
  --initial-advertise-peer-urls https://${host.address}:2380 --initial-cluster ${INITIAL_CLUSTER} \\
  --initial-cluster-token quorate-cluster`);
      for (const host of [first, second]) {
        await host.run('mv /var/lib/quorate/etcd /var/lib/quorate/etcd-old');
        await restore(host, '/var/lib/quorate/etcd');
      }
      await restore(third, '/var/lib/quorate/etcd-restored');
      third.write(API_YAML, third.read(API_YAML).replace('etcd:\n', '$&  data_dir: /var/lib/quorate/etcd-restored\n'));
      await startAll(hosts);
      await waitForVoters(hosts, apiToken);
      expect(await third.run('quorate kv get greeting')).toContain('saved');
      await first.run('quorate node list; quorate vm list');
    });
  });

  it('uses quorate.yaml if both files have settings, and names api.yaml in an incident', async () => {
    const [first, second] = getHosts();
    first.write('/etc/quorate/quorate.yaml', 'workers:\n  backup:\n    retention: 9\n');
    await first.stop();
    await startAll([first]);
    expect(await first.run('quorated config show')).toContain('retention: 9');
    await expect
      .poll(
        async () => {
          const response = await second.call({ path: '/v1/cluster', token: apiToken });
          return JSON.stringify(ClusterStatusSchema.parse(expectStatus('reading the status', response, 200)).incidents);
        },
        { timeout: TIMEOUT_MS, interval: 500 },
      )
      .toContain(`quorate-0 ignores the settings in ${API_YAML}`);
  });
});
