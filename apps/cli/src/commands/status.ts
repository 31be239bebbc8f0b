// Implements `quorate status`, which shows whether the cluster and its VMs are safe, as the dashboard's overview does.

import { HostLoadOutputSchema } from '@quorate/core/api/history';
import { nodeKind } from '@quorate/core/api/nodes';
import { SafetyReportSchema } from '@quorate/core/api/safety';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { toSafetyVerdict } from '@quorate/core/safety/describe-safety';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatProblems } from '../view/incident';
import { formatSafety, formatVerdict } from '../view/safety';
import { formatClusterStatus } from '../view/status';
import { formatKeyValues } from '../view/table';
import { type CommandFactory, defineCommand, ExitStatus, printResult } from './command';
import { MAX_PAGE_SIZE } from './paging';
import { watchByPolling } from './watch';

type Unavailable = { readonly unavailable: string };
/** The number of resources in each state, or the reason why they cannot be listed. */
type Summary = { readonly total: number; readonly states: Readonly<Record<string, number>> } | Unavailable;
type Stateful = { readonly state: string };

const listNodes = async (client: QuorateClient): Promise<readonly Stateful[]> => {
  const { items } = await client.request(nodeKind.listSchema, (api, callOptions) =>
    api.nodes.list.query({}, callOptions),
  );
  return items.map(({ status }) => status);
};

const listVms = async (client: QuorateClient, cursor?: string): Promise<readonly Stateful[]> => {
  const { items, nextCursor } = await client.request(ListVmsOutputSchema, (api, callOptions) =>
    api.vms.list.query({ limit: MAX_PAGE_SIZE, cursor }, callOptions),
  );
  // The last known state of a VM on a silent node must not be counted as current.
  const states = items.map(({ status }) => ({ state: status.isStale ? 'stale' : status.state }));
  return nextCursor === null ? states : [...states, ...(await listVms(client, nextCursor))];
};

const summarize = (resources: readonly Stateful[]): Summary => {
  const states: Record<string, number> = {};
  for (const { state } of resources) states[state] = (states[state] ?? 0) + 1;
  return { total: resources.length, states };
};

/** A failed request is reported instead of thrown, because the cluster status matters most when something is broken. */
const readStatus = async ({ signal }: Session, client: QuorateClient) => {
  const cluster = await client.status();
  const toUnavailable = (error: unknown): Unavailable => {
    signal.throwIfAborted();
    return { unavailable: toAppError(error).message };
  };
  const readWithQuorum = async <Result>(read: () => Promise<Result>): Promise<Result | Unavailable> =>
    cluster.quorum.hasQuorum ? read().catch(toUnavailable) : { unavailable: 'this replica has no quorum' };
  const [nodes, vms, safety, load] = await Promise.all([
    readWithQuorum(() => listNodes(client).then(summarize)),
    readWithQuorum(() => listVms(client).then(summarize)),
    readWithQuorum(() =>
      client.request(SafetyReportSchema, (api, callOptions) => api.safety.get.query({}, callOptions)),
    ),
    // Only callers with the member role get `replicas`, and they cannot see hosts.
    cluster.replicas === undefined
      ? readWithQuorum(() =>
          client.request(HostLoadOutputSchema, (api, callOptions) =>
            api.history.hostLoad.query(undefined, callOptions),
          ),
        )
      : { hosts: [] },
  ]);
  const verdict = toSafetyVerdict(cluster, 'unavailable' in safety ? null : safety);
  return { verdict, cluster, nodes, vms, safety, load };
};

const formatSummary = (summary: Summary): string => {
  if ('unavailable' in summary) return `unknown (${summary.unavailable})`;
  const states = Object.entries(summary.states).map(([state, count]) => `${count} ${state.replaceAll('-', ' ')}`);
  return summary.total === 0 ? 'none' : `${summary.total} (${states.join(', ')})`;
};

export const statusCommand: CommandFactory = (run) =>
  defineCommand(
    'status',
    'Show the open incidents, the effect of a host failure, the load of the hosts and the VMs that lack a backup. Without a quorum, the command shows what it can, and exits with status 75.',
    ['quorate status', 'quorate status --watch', 'quorate status -o json | jq .safety.vms'],
  )
    .option('--watch', 'keep the output up to date until you press Ctrl-C')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }) => {
        const client = await session.connect();
        const read = () => readStatus(session, client);
        const view = ({ verdict, cluster, nodes, vms, safety, load }: Awaited<ReturnType<typeof read>>): string => {
          const compute = formatKeyValues([
            // Only callers with the member role get `replicas`, and they cannot list nodes.
            ['Nodes', cluster.replicas === undefined ? formatSummary(nodes) : null],
            ['VMs', formatSummary(vms)],
            ['Protection', 'unavailable' in safety ? formatSummary(safety) : null],
          ]);
          const { terminal } = session;
          const sections = [
            formatVerdict(verdict, terminal),
            formatProblems(cluster, terminal),
            compute,
            ...('unavailable' in safety ? [] : formatSafety(safety, 'hosts' in load ? load.hosts : [], terminal)),
            formatClusterStatus({ ...cluster, healthChecks: [] }, terminal),
          ];
          return sections.filter((section) => section !== '').join('\n');
        };
        if (watch) return watchByPolling(session, read, view);
        const status = await read();
        printResult(session, status, () => view(status));
        if (!status.cluster.quorum.hasQuorum) throw new ExitStatus(getErrorDefinition('NO_QUORUM').exit);
      }),
    );
