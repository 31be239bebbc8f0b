// The API procedures for host statistics, metrics history, logs and the debug bundle.

import { setMaxListeners } from 'node:events';
import {
  type DebugBundle,
  DebugBundleSchema,
  HostsOutputSchema,
  LOG_LINES_MAX,
  ReadLogInputSchema,
  ReadLogOutputSchema,
  TrendsOutputSchema,
} from '@quorate/core/api/diagnostics';
import { HistoryRangeSchema } from '@quorate/core/api/history';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { redactSecretsInText } from '@quorate/kit/redact';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { ApiServices } from '../../../platform/rpc/services';
import type { HistoryService } from '../history/service';
import type { DiagnosticsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly diagnostics: Pick<DiagnosticsService, 'hosts' | 'log'> & Pick<HistoryService, 'trends'>;
  }
}

const rest = { method: 'GET', tag: 'diagnostics' } as const;

export const diagnosticsRouter = t.router({
  hosts: viewerProcedure
    .meta({
      rest: {
        ...rest,
        path: '/v1/diagnostics/hosts',
        summary: "Get the CPU, memory, disk usage, network latency and clock offset of each replica's host",
      },
    })
    .output(HostsOutputSchema)
    .query(({ ctx, signal }) => ctx.services.diagnostics.hosts(signal ?? ctx.closing)),

  trends: viewerProcedure
    .meta({
      rest: {
        ...rest,
        path: '/v1/diagnostics/trends',
        summary: 'Get historical metrics for all replicas and their hosts',
      },
    })
    .input(HistoryRangeSchema.strict())
    .output(TrendsOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.diagnostics.trends(input, signal ?? ctx.closing)),

  log: operatorProcedure
    .meta({
      rest: {
        ...rest,
        path: '/v1/diagnostics/logs/{replica}',
        summary: 'Get recent log lines from a replica, its etcd member, or the agent of a node',
      },
    })
    .input(ReadLogInputSchema.strict())
    .output(ReadLogOutputSchema)
    .query(async ({ ctx, input, signal = ctx.closing }) => {
      const { cluster, diagnostics, nodes } = ctx.services;
      const { replica: host, ...query } = input;
      if (query.source === 'agent') {
        const agentLog = await nodes.readLog(host, query, signal);
        if (agentLog === null) throw new AppError('NOT_FOUND', { message: `${host} does not run VMs` });
        return agentLog;
      }
      const mayBeNode = query.source === 'daemon' && !cluster.status().members.some(({ name }) => name === host);
      const nodeLog = mayBeNode ? await nodes.readLog(host, query, signal) : null;
      return nodeLog ?? diagnostics.log(input, signal);
    }),

  bundle: adminProcedure
    .meta({
      scope: 'unscoped',
      rest: {
        ...rest,
        path: '/v1/diagnostics/bundle',
        summary: 'Collect a debug bundle with status, settings, events and logs from all replicas, without secrets',
      },
    })
    .output(DebugBundleSchema)
    .query(({ ctx, signal }) => collectBundle(ctx.services, signal ?? ctx.closing)),
});

/**
 * Collects a debug bundle. It contains only information that the API already exposes, and no user data such as stored
 * values, job payloads or accounts. A part that fails is listed in `missing` and does not affect the other parts.
 */
const collectBundle = async (services: ApiServices, signal: AbortSignal): Promise<DebugBundle> => {
  const { alerts, backups, certificates, cluster, diagnostics, events, jobs, nodes, settings } = services;
  // All parts are collected concurrently, and each adds a listener to the signal.
  setMaxListeners(0, signal);
  const status = cluster.status();
  const logs = status.members.flatMap(({ name: replica }) =>
    (['daemon', 'etcd'] as const).map(
      (source) =>
        [
          `log/${replica}/${source}`,
          () => diagnostics.log({ replica, source, level: 'debug', limit: LOG_LINES_MAX }, signal),
        ] as const,
    ),
  );
  const agentQuery = { source: 'agent', level: 'debug', limit: LOG_LINES_MAX } as const;
  // The part is null for a replica that is not a node.
  const agentLogs = status.members.map(({ name }) => [
    `log/${name}/agent`,
    () => nodes.readLog(name, agentQuery, signal),
  ]);
  const sources: Readonly<Record<string, () => unknown>> = {
    cluster: () => status,
    hosts: () => diagnostics.hosts(signal),
    settings: () => settings.show(),
    certificates: () => certificates.list(signal),
    incidents: async () => alerts.listIncidents().incidents.map(({ id }) => alerts.getIncident(id)),
    events: async () => (await events.list({ limit: 200 }, signal)).events,
    queues: () => jobs.queues(signal),
    backups: () => backups.list({ limit: 20 }, signal),
    metrics: () => diagnostics.trends({ span: 3_600_000, points: 60 }, signal),
    trends: () => diagnostics.trends({ span: 7 * 86_400_000, points: 168 }, signal),
    ...Object.fromEntries([...logs, ...agentLogs]),
  };
  const collectPart = async ([name, read]: [string, () => unknown]) => {
    try {
      return {
        name,
        part: JSON.parse(
          JSON.stringify((await read()) ?? null, (_, value) =>
            typeof value === 'string' ? redactSecretsInText(value) : value,
          ),
        ) as unknown,
      };
    } catch (error) {
      signal.throwIfAborted();
      return { name, failure: toAppError(error).message };
    }
  };
  const results = await Promise.all(Object.entries(sources).map(collectPart));
  return {
    takenAt: status.observedAt,
    takenBy: status.servedBy.name,
    parts: Object.fromEntries(
      results.flatMap(({ name, part, failure }) => (failure === undefined ? [[name, part]] : [])),
    ),
    missing: Object.fromEntries(
      results.flatMap(({ name, failure }) => (failure === undefined ? [] : [[name, failure]])),
    ),
  };
};
