import path from 'node:path';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { ADMINISTRATOR, apiTokenFile, readPassword } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { repoRoot } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { hasQemu } from '../harness/vm-processes';
import { labCommandDir } from './lab-command';

/** Formats the message that is printed when the lab is ready: URLs, credentials and commands to try. */
export const formatLabSummary = (
  cluster: Cluster,
  options: { readonly status: ClusterStatus; readonly seconds: number; readonly hasCeph: boolean },
): string => {
  const { status } = options;
  const victim = cluster.replicas.at(-1) ?? cluster.replica(0);
  const firstReplica = cluster.replica(0);
  const relativePath = (file: string) => path.relative(process.cwd(), file) || file;
  const row = (label: string, text: string) => `  ${label.padEnd(20)} ${text}`;
  return [
    '',
    `The cluster started in ${options.seconds.toFixed(1)} s with ${cluster.replicas.length} ${cluster.replicas.length === 1 ? 'replica' : 'replicas'}.\nQuorum: ${status.quorum.summary}.`,
    '',
    ...cluster.replicas.map((replica, index) =>
      row(index === 0 ? 'Dashboard' : '', `${replica.publicUrl}   (${replica.name}, pid ${replica.pid()})`),
    ),
    row('Sign in as', `${ADMINISTRATOR}, password ${readPassword(firstReplica)}`),
    row('API token', relativePath(apiTokenFile(firstReplica))),
    row('Data and logs', relativePath(path.join(repoRoot(), '.quorate/lab'))),
    '',
    'Try these in another terminal (see docs/getting-started/quick-start.md for more):',
    ...(hasQemu() ? [row('Run example VMs', 'click "Start the example" on the dashboard')] : []),
    ...(cluster.networks === null ? [] : [row('Try VM networks', 'see docs/getting-started/network-tour.md')]),
    row('Set up the CLI', `export PATH="$PWD/${relativePath(labCommandDir(cluster))}:$PATH"`),
    row('Show the status', 'quorate status'),
    ...(options.hasCeph
      ? [row('Replicated storage', 'quorate storage enable, or the Storage page. Select disk-1 of three hosts.')]
      : []),
    row('Simulate a failure', `quorate cluster simulate --down ${victim.name}`),
    row(
      'Call the REST API',
      `curl -X POST -H "authorization: Bearer $(cat ${relativePath(apiTokenFile(firstReplica))})" -H 'content-type: application/json' -d '{"kind":"cluster"}' ${cluster.replica(0).publicUrl}/v1/nodes/join-tokens`,
    ),
    ...killReplicaHint(cluster.replicas, victim, row),
    row(
      'Add hosts',
      `Ctrl-C, then npm start -- --replicas ${cluster.replicas.length < 6 ? cluster.replicas.length + (cluster.replicas.length % 2 === 1 ? 2 : 1) : 7}`,
    ),
    row('Stop the lab', 'Ctrl-C (the data is kept for the next npm start)'),
    '',
  ].join('\n');
};

const killReplicaHint = (
  replicas: readonly Replica[],
  victim: Replica,
  row: (label: string, text: string) => string,
): readonly string[] =>
  replicas.length < 2
    ? []
    : [
        row(
          'Kill a host',
          `kill -9 ${victim.pid()}   (${victim.name}; to restart it, type ${replicas.indexOf(victim)} here and press Enter)`,
        ),
      ];
