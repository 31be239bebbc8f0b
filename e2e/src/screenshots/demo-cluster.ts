/** Fills a new cluster with the VMs, jobs, backups and users that the screenshots show. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import type { Cluster } from '../harness/cluster';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { buildLinux, enableNodes, provisionVmResources, SHARED_POOL } from '../lab/lab-vms';
import { createProgress } from '../lab/progress';

const COMMAND_TIMEOUT_MS = 180_000;

export type DemoCluster = {
  readonly cluster: Cluster;
  /** The name of a verified cluster backup. */
  readonly backupName: string;
  /** The etcd member ID of quorate-2. */
  readonly memberId: string;
  /** An API token with the developer role in the project `analytics`. */
  readonly developerToken: string;
};

/**
 * Runs a `quorate` command and returns its output. `command` is split at spaces, and the `extraArgs` are passed to the
 * CLI unchanged.
 */
type Quorate = (command: string, ...extraArgs: string[]) => Promise<string>;

/** Starts the replicas of `cluster`, and creates the demo content through the CLI. */
export const startDemoCluster = async (cluster: Cluster, log: (line: string) => void): Promise<DemoCluster> => {
  const replica = cluster.replica(0);
  const quorate: Quorate = async (command, ...extraArgs) => {
    const result = await replica.quorate([...command.split(' '), ...extraArgs], { timeoutMs: COMMAND_TIMEOUT_MS });
    return expectSuccess(`quorate ${command}`, result).stdout;
  };

  log('Starting three replicas');
  enableNodes(cluster, 'tcg');
  await cluster.bootstrap();
  const { signal } = new AbortController();
  await provisionVmResources({ cluster, progress: createProgress(log, { color: false }) }, buildLinux(signal));

  log('Creating VMs');
  await createVms(quorate);
  await createWebService(quorate);
  const developerToken = await createProjects(cluster, quorate);

  log('Creating users, jobs and backups');
  await createUsersAndData(quorate, cluster.dir);
  await createJobsAndAlerts(quorate, await startWebhookReceiver());
  await replica.mutate('recoveryKit.create', { passphrase: randomBytes(18).toString('base64url') });
  await quorate('backup create db-1');
  await quorate('backup create web-1');
  const backupName = /quorate-[\w-]+\.db/.exec(await quorate('cluster backup create --wait --json'))?.[0];
  if (backupName === undefined) throw new Error('"quorate cluster backup create" did not print the name of the backup');

  // These changes give the comparison with the backup something to show.
  await quorate('user delete contractor --yes');
  await quorate('kv put releases/web/current 2.4.2');

  const { members } = await cluster.members(replica);
  const member = members.find(({ name }) => name === 'quorate-2');
  if (member === undefined) throw new Error('quorate-2 is not a member of the cluster');
  return { cluster, backupName, memberId: member.id, developerToken };
};

const createVms = async (quorate: Quorate): Promise<void> => {
  await quorate('network create backend --cidr 10.20.0.0/24');
  const vms = [
    `web-1 --node quorate-0 --memory 256M --disk 10G --pool ${SHARED_POOL} --ha --forward 18081:80 --label app=web`,
    `web-2 --node quorate-1 --memory 256M --disk 10G --pool ${SHARED_POOL} --ha --forward 18082:80 --label app=web`,
    'db-1 --node quorate-2 --memory 512M --disk 40G --cpus 2 --network backend',
    'cache-1 --node quorate-2 --memory 256M --disk 5G --network backend',
    'ci-runner --node quorate-1 --memory 512M --disk 20G --cpus 2 --no-start --label app=ci',
  ];
  for (const vm of vms) await quorate(`vm create ${vm} --image tiny-linux --user demo`);
};

/** Creates two projects, and returns the API token of a developer. */
const createProjects = async (cluster: Cluster, quorate: Quorate): Promise<string> => {
  const replica = cluster.replica(0);
  const quota = { vms: 5, cpus: 8, memory: '2GiB', disk: '100GiB' };
  await replica.mutate('projects.create', {
    metadata: { name: 'analytics', description: 'Reports and data pipelines' },
    spec: { quota, pools: ['local', SHARED_POOL], publishedPorts: '22000-22099' },
  });
  await replica.mutate('projects.create', {
    metadata: { name: 'staging', description: 'Release candidates' },
    spec: { quota },
  });
  await quorate('vm create etl.analytics --image tiny --memory 256M --disk 20G --cpus 2 --label app=etl');
  await quorate('vm create reports.analytics --image tiny --memory 512M --disk 10G --no-start');
  const roles = { role: 'member', projectRoles: { analytics: 'developer' } };
  await replica.mutate('access.users.create', { userName: 'developer', ...roles });
  const created = await replica.mutate('access.tokens.create', { name: 'developer', ...roles });
  return (created as { readonly plaintext: string }).plaintext;
};

const createWebService = async (quorate: Quorate): Promise<void> => {
  await quorate(
    'network security-group create web --selector app=web',
    '--inbound',
    'tcp:22,80 from proxy',
    '--inbound',
    'tcp:22 from app=ci',
  );
  for (const vm of ['web-1', 'web-2'])
    await waitFor(() => quorate(`ssh ${vm} -- -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null start-web`), {
      description: `SSH on ${vm}`,
      timeoutMs: COMMAND_TIMEOUT_MS,
      everyMs: 3_000,
    });
  await quorate('network load-balancer create shop --selector app=web --port 80 --publish 18080');
};

const createUsersAndData = async (quorate: Quorate, dir: string): Promise<void> => {
  await quorate('user create on-call --role operator --display-name', 'On-call engineer');
  await quorate('user create auditor --role viewer --display-name', 'Security auditor');
  await quorate('user create contractor --role viewer');
  await quorate('token create --name prometheus --role viewer');
  await quorate('kv put db/main/primary 10.20.0.2');
  await quorate('kv put releases/web/current 2.4.1');
  await quorate('kv put flags/new-checkout enabled');
  const file = path.join(dir, 'web-2.4.1.tar.gz');
  writeFileSync(file, randomBytes(3 * 1024 * 1024));
  await quorate('file put', file);
};

const createJobsAndAlerts = async (quorate: Quorate, webhookUrl: string): Promise<void> => {
  const payload = JSON.stringify({ url: webhookUrl });
  await quorate(`alert channel set on-call --kind webhook --severity critical --url ${webhookUrl}`);
  await quorate(`alert channel set ops-chat --kind slack --severity warning --url ${webhookUrl}`);
  await quorate('job schedule set db-1-nightly --kind vm.backup --payload {"vm":"db-1"} --cron', '0 3 * * *');
  await quorate(`job schedule set sync-inventory --kind http.request --payload ${payload} --every 30s`);
  await quorate(`job enqueue http.request --queue webhooks --payload ${payload} --wait`);
  await quorate(`job enqueue http.request --queue reports --payload ${payload} --delay 2h`);
};

/** Starts an HTTP server that accepts every request, and returns its URL. The server stops when the process exits. */
const startWebhookReceiver = async (): Promise<string> => {
  const server = createServer((_request, response) => response.end());
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook`;
};
