import path from 'node:path';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { ADMINISTRATOR, apiTokenFile, readPassword } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { hasQemu } from '../harness/vm-processes';
import { SPARE_KEY } from './host-keys';
import { labCommandDir } from './lab-command';
import { formatRestartCommand, LAB_CONFIG, MAX_REPLICAS } from './lab-options';

/** Formats the message that is printed when the lab is ready: URLs, credentials and commands to try. */
export const formatLabSummary = (
  cluster: Cluster,
  options: {
    readonly status: ClusterStatus;
    readonly seconds: number;
    readonly subnet: number;
    readonly hasSpare: boolean;
    readonly hasCeph: boolean;
  },
): string => {
  const { status } = options;
  const count = cluster.replicas.length;
  const largerCount = Math.min(count + 1 + (count % 2), MAX_REPLICAS);
  const victim = cluster.replicas.at(-1) ?? cluster.replica(0);
  const firstReplica = cluster.replica(0);
  const relativePath = (file: string) => path.relative(process.cwd(), file) || file;
  const row = (label: string, text: string) => `  ${label.padEnd(20)} ${text}`;
  return [
    '',
    `The cluster started in ${options.seconds.toFixed(1)} s with ${count} ${count === 1 ? 'replica' : 'replicas'}.\nQuorum: ${status.quorum.summary}.`,
    '',
    ...cluster.replicas.map((replica, index) =>
      row(index === 0 ? 'Dashboard' : '', `${replica.publicUrl}   (${replica.name}, pid ${replica.pid()})`),
    ),
    row('Sign in as', `${ADMINISTRATOR}, password ${readPassword(firstReplica)}`),
    row('API token', relativePath(apiTokenFile(firstReplica))),
    row('Data and logs', relativePath(cluster.dir)),
    '',
    `Try these in another terminal (the quick start at ${firstReplica.publicUrl}/docs/getting-started/quick-start has more):`,
    ...(hasQemu() ? [row('Run example VMs', 'click "Start the example" on the dashboard')] : []),
    ...(cluster.networks === null
      ? []
      : [row('Try VM networks', `${firstReplica.publicUrl}/docs/getting-started/network-tour`)]),
    row('Set up the CLI', `export PATH="$PWD/${relativePath(labCommandDir(cluster))}:$PATH"`),
    row('Show the status', 'quorate status'),
    row(
      'Run a job',
      `quorate job enqueue command.run --payload '{"command": "${LAB_CONFIG.workers.commands}", "args": ["Hello"]}' --wait`,
    ),
    row('Back up the cluster', 'quorate cluster backup create --wait'),
    ...(options.hasCeph
      ? [row('Replicated storage', 'quorate storage enable, or the Storage page. Select disk-1 of three hosts.')]
      : []),
    row('Simulate a failure', `quorate cluster simulate --down ${victim.name}`),
    row(
      'Call the REST API',
      `curl -X POST -H "authorization: Bearer $(cat ${relativePath(apiTokenFile(firstReplica))})" -H 'content-type: application/json' -d '{"kind":"cluster"}' ${firstReplica.publicUrl}/v1/nodes/join-tokens`,
    ),
    '',
    'In this terminal:',
    row(`${count - 1} and Enter`, `cuts the power of ${victim.name}, or starts it again. Each host has its number.`),
    row(
      `${SPARE_KEY} and Enter`,
      options.hasSpare
        ? 'does the same for the spare host.'
        : 'starts a spare host, which you can join with "Add host" on the Hosts page.',
    ),
    row(
      'Ctrl-C',
      `stops the lab and keeps its data. "${formatRestartCommand(options.subnet, `--replicas ${largerCount}`)}" adds hosts.`,
    ),
    '',
  ].join('\n');
};
