/** Records the restarts of frozen processes as events: those of this host, and those that the other nodes report. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { nodeRequests } from '@quorate/core/nodes/node-wire';
import { type HostServiceName, toRestartEvent } from '@quorate/core/nodes/service-restarts';
import { COLLECT_RESTARTS_EVERY_MS, collectRestarts } from '@quorate/host/restart-notes';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../platform/context';

export type RestartEventsContext = Pick<
  ServiceContext,
  'clock' | 'etcd' | 'events' | 'logger' | 'paths' | 'self' | 'signal'
>;

/** A node may be compromised, and each report causes an etcd write. */
const MIN_REPORT_INTERVAL_MS = 60_000;

export const startRestartEvents = (context: RestartEventsContext, links: Pick<NodeLinks, 'handle'>): void => {
  const { clock, etcd, events, logger, signal } = context;
  /** Unlike `events.record`, this throws without a quorum, which the restart may just have interrupted. */
  const record = async (host: string, service: HostServiceName): Promise<void> => {
    const put = await events.toPut(toRestartEvent(host, service), signal);
    await etcd.txn({ compares: [], then: [put] }, { signal });
  };
  const run = () => collectRestarts(context.paths.dataDir, (service) => record(context.self().name, service));
  runLoop({ name: 'restart-notes', everyMs: COLLECT_RESTARTS_EVERY_MS, clock, logger, signal, run });

  const reportedAtMs = new Map<string, number>();
  links.handle(nodeRequests.reportRestart, async ({ service }, { node }) => {
    const key = `${node} ${service}`;
    if (clock.monotonic() - (reportedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < MIN_REPORT_INTERVAL_MS) return {};
    reportedAtMs.set(key, clock.monotonic());
    await record(node, service).catch((error: unknown) => {
      reportedAtMs.delete(key);
      throw error;
    });
    return {};
  });
};
