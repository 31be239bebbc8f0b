// Implements `quorate status`, which shows the cluster's health together with a summary of its nodes and VMs.

import { nodeKind } from '@quorate/core/api/nodes';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { toAppError } from '@quorate/core/errors/app-error';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatClusterStatus } from '../view/status';
import { formatKeyValues } from '../view/table';
import { type CommandFactory, defineCommand, printResult } from './command';
import { MAX_PAGE_SIZE } from './paging';
import { watchByPolling } from './watch';

/** The number of resources in each state, or the reason why they cannot be listed. */
type Summary =
  | { readonly total: number; readonly states: Readonly<Record<string, number>> }
  | { readonly unavailable: string };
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

/**
 * Counts resources by state. A failed request is reported in the summary instead of thrown, because the cluster status
 * matters most when something is broken.
 */
const summarize = async ({ signal }: Session, listing: Promise<readonly Stateful[]>): Promise<Summary> => {
  try {
    const resources = await listing;
    const states: Record<string, number> = {};
    for (const { state } of resources) states[state] = (states[state] ?? 0) + 1;
    return { total: resources.length, states };
  } catch (error) {
    signal.throwIfAborted();
    return { unavailable: toAppError(error).message };
  }
};

const readStatus = async (session: Session, client: QuorateClient) => {
  const cluster = await client.status();
  const summarizeIfAvailable = (list: typeof listNodes): Promise<Summary> | Summary =>
    cluster.quorum.hasQuorum ? summarize(session, list(client)) : { unavailable: 'the cluster has no quorum' };
  const [nodes, vms] = await Promise.all([summarizeIfAvailable(listNodes), summarizeIfAvailable(listVms)]);
  return { cluster, nodes, vms };
};

const formatSummary = (summary: Summary): string => {
  if ('unavailable' in summary) return `unknown (${summary.unavailable})`;
  const states = Object.entries(summary.states).map(([state, count]) => `${count} ${state.replaceAll('-', ' ')}`);
  return summary.total === 0 ? 'none' : `${summary.total} (${states.join(', ')})`;
};

export const statusCommand: CommandFactory = (run) =>
  defineCommand(
    'status',
    'Show the health of the cluster and a summary of its nodes and VMs. This command also works without a quorum.',
    ['quorate status', 'quorate status --watch', 'quorate status -o json | jq .vms.states'],
  )
    .option('--watch', 'keep the output up to date until you press Ctrl-C')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }) => {
        const client = await session.connect();
        const read = () => readStatus(session, client);
        const view = ({ cluster, nodes, vms }: Awaited<ReturnType<typeof read>>): string => {
          const compute = formatKeyValues([
            // Only callers with the member role get `replicas`, and they cannot list nodes.
            ['Nodes', cluster.replicas === undefined ? formatSummary(nodes) : null],
            ['VMs', formatSummary(vms)],
          ]);
          return `${formatClusterStatus(cluster, session.terminal)}\n${compute}`;
        };
        if (watch) return watchByPolling(session, read, view);
        const status = await read();
        printResult(session, status, () => view(status));
      }),
    );
