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
import type { CommandFactory } from '../usage/command-factory';
import { formatProblems, summarizeProblems } from '../view/incident';
import { formatGaps, formatHosts, formatVerdict, summarizeGaps } from '../view/safety';
import { type DisplayOptions, formatKeyValues } from '../view/table';
import { defineCommand, ExitStatus, printResult } from './command';
import { MAX_PAGE_SIZE } from './paging';
import { watchByPolling } from './watch';

type Unavailable = { readonly unavailable: string };
/** The number of resources in each state, or the reason why they cannot be listed. */
type Summary = { readonly total: number; readonly states: Readonly<Record<string, number>> } | Unavailable;
type Stateful = { readonly state: string };

/** The status with which Nagios and compatible monitoring plugins report a critical state. */
const EXIT_CRITICAL = 2;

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
    cluster.quorum.hasQuorum ? read().catch(toUnavailable) : { unavailable: 'this host has no quorum' };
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

type Status = Awaited<ReturnType<typeof readStatus>>;

/** The default view fits on one screen. `-o wide` has every problem and gap, with its fix. */
const formatStatus = ({ verdict, cluster, vms, safety, load }: Status, terminal: DisplayOptions): string => {
  const { quorum, healthChecks } = cluster;
  const report = 'unavailable' in safety ? null : safety;
  const gaps = report === null ? [] : summarizeGaps(report).filter(([, names]) => names !== null);
  const advice = healthChecks.filter(({ severity }) => severity === 'info').map(({ title }) => title);
  const totals = formatKeyValues([
    ['VMs', formatSummary(vms)],
    ['Protection', 'unavailable' in safety ? formatSummary(safety) : null],
    ...gaps,
    ['Redundancy', report?.tolerance?.summary ?? null],
    ['Control plane', `${quorum.reachable} of ${quorum.voters} hosts reachable, ${quorum.needed} required`],
    [
      'Advice',
      advice.length === 0 ? null : `${advice[0]}${advice.length > 1 ? ` (and ${advice.length - 1} more)` : ''}`,
    ],
  ]);
  const hosts = report === null ? '' : formatHosts(report, 'hosts' in load ? load.hosts : [], terminal);
  const hasDetails = gaps.length + healthChecks.length + cluster.incidents.length > 0;
  const sections = terminal.isWide
    ? [
        formatVerdict(verdict, terminal),
        formatProblems(cluster, terminal),
        hosts,
        totals,
        ...(report === null ? [] : formatGaps(report)),
      ]
    : [
        formatVerdict(verdict, terminal) + summarizeProblems(cluster, terminal),
        hosts,
        totals + (hasDetails ? 'For details and fixes, run "quorate status -o wide".\n' : ''),
      ];
  return sections.filter((section) => section !== '').join('\n');
};

export const statusCommand: CommandFactory = (run) =>
  defineCommand(
    'status',
    'Show the open incidents, the effect of a host failure, the load of the hosts and the VMs that lack a backup. The exit status is 2 during a critical incident. Without a quorum, the command shows what it can, and exits with status 75.',
    ['quorate status', 'quorate status -o wide', 'quorate status --watch', 'quorate status -o json | jq .safety.vms'],
  )
    .option('--watch', 'keep the output up to date until you press Ctrl-C')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }) => {
        const client = await session.connect();
        const read = () => readStatus(session, client);
        const view = (status: Status) => formatStatus(status, session.terminal);
        if (watch) return watchByPolling(session, read, view);
        const status = await read();
        printResult(session, status, () => view(status));
        if (!status.cluster.quorum.hasQuorum) throw new ExitStatus(getErrorDefinition('NO_QUORUM').exit);
        if (status.verdict.level === 'critical') throw new ExitStatus(EXIT_CRITICAL);
      }),
    );
