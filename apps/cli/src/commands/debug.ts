// Implements `quorate host list --load`, `host logs` and `cluster debug-bundle`, which collects host statistics, logs and debug bundles from the replicas.

import { writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import {
  DebugBundleSchema,
  type HostStats,
  type HostsOutput,
  HostsOutputSchema,
  LOG_LINES_MAX,
  type LogLine,
  ReadLogInputSchema,
  ReadLogOutputSchema,
  VISIBLE_LOG_LEVELS,
} from '@quorate/core/api/diagnostics';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { bundleFileName } from '@quorate/core/health/bundle-name';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type * as z from 'zod';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { count } from '../view/format';
import { type Column, formatTable } from '../view/table';
import { defineCommand, isRetryableQueryError, parseWholeNumber, printResult, validateInput } from './command';
import { createDisconnectReporter, watchByPolling } from './watch';

type Host = HostsOutput['hosts'][number];

const formatHosts = ({ hosts }: HostsOutput, { terminal }: Session): string => {
  const statsColumn = (title: string, cell: (stats: HostStats) => string, extra?: number): Column<Host> => ({
    title,
    cell: ({ vitals: stats }) => (stats === null ? '-' : cell(stats)),
    ...(extra === undefined ? {} : { extra }),
  });
  const formatProcessUsage = (usage: HostStats['etcd']): string =>
    usage === null ? '-' : `${usage.cpuPercent}%, ${formatBytes(usage.residentBytes)}`;
  const columns = [
    { title: 'REPLICA', cell: ({ replica }: Host) => replica },
    statsColumn('CPU', ({ cpu }) => `${cpu.busyPercent}% of ${count(cpu.count, 'CPU')}`),
    statsColumn(
      'MEMORY FREE',
      ({ memory }) => `${formatBytes(memory.availableBytes)} of ${formatBytes(memory.totalBytes)}`,
    ),
    statsColumn('DISK FREE', ({ disks }) => disks.map(({ freeBytes }) => formatBytes(freeBytes)).join(', ')),
    statsColumn('QUORATED', ({ daemon }) => formatProcessUsage(daemon), 2),
    statsColumn('ETCD', ({ etcd }) => formatProcessUsage(etcd), 2),
    statsColumn('CLOCK OFFSET', ({ clockOffsetMs }) => `${clockOffsetMs > 0 ? '+' : ''}${clockOffsetMs} ms`),
    statsColumn(
      'LATENCY (RTT)',
      ({ roundTrips }) =>
        roundTrips.map(({ to, ms }) => `${to} ${ms === null ? 'unreachable' : `${ms} ms`}`).join(', '),
      1,
    ),
  ];
  return [
    formatTable<Host>(columns, hosts, terminal),
    ...hosts.flatMap(({ problem }) => (problem === null ? [] : [`${sanitizeLine(problem)}\n`])),
  ].join('');
};

export const hostLoadCommand: CommandFactory = (run) =>
  defineCommand(
    '--load',
    "Show CPU usage, free memory, free disk space, clock offset and network latency for each replica's host. Works without quorum.",
    ['quorate host list --load', 'quorate host list --load --watch'],
  )
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, { watch }: { watch?: boolean }) => {
        const client = await session.connect();
        const read = () =>
          client.request(HostsOutputSchema, (api, callOptions) => api.diagnostics.hosts.query(undefined, callOptions));
        if (watch) return watchByPolling(session, read, (response) => formatHosts(response, session));
        const response = await read();
        return printResult(session, response, () => formatHosts(response, session));
      }),
    );

const LOG_POLL_INTERVAL_MS = 1_000;
const formatLogLine = ({ at, level, message, facts }: LogLine): string =>
  `${sanitizeLine(`${at}  ${level.padEnd(5)}  ${message}  ${facts}`).trim()}\n`;

type LogOptions = {
  readonly etcd?: boolean;
  readonly agent?: boolean;
  readonly level: LogLine['level'];
  readonly text?: string;
  readonly limit: string;
  readonly follow?: boolean;
};

export const hostLogsCommand: CommandFactory = (run) =>
  defineCommand('logs', 'Print the most recent log lines of a host. A replica needs no quorum.', [
    'quorate host logs quorate-1 --level warn',
    'quorate host logs quorate-1 --etcd --text election --follow',
  ])
    .argument('[host]', 'name of the host (default: the connected replica)')
    .option('--etcd', "show the replica's etcd log instead of the quorated log")
    .addOption(new Option('--agent', "show the log of the host's node agent, which requires quorum").conflicts('etcd'))
    .addOption(new Option('--level <level>', 'minimum log level to show').choices(VISIBLE_LOG_LEVELS).default('debug'))
    .option('--text <text>', 'show only lines that contain this text (case-insensitive)')
    .option('--limit <n>', `number of recent lines to show, up to ${LOG_LINES_MAX}`, '200')
    .option('--follow', 'stream new log lines until interrupted')
    .action(
      run(async (session, { agent, etcd, level, text, limit, follow }: LogOptions, [name]) => {
        const client = await session.connect();
        const replica =
          name ??
          (
            await client.request(ClusterStatusSchema, (api, callOptions) =>
              api.cluster.status.query(undefined, callOptions),
            )
          ).servedBy.name;
        const otherSource = agent ? 'agent' : 'daemon';
        const input = validateInput(ReadLogInputSchema, {
          replica,
          source: etcd ? 'etcd' : otherSource,
          level,
          text,
          limit: parseWholeNumber('--limit', limit),
        });
        const print = async (request: z.input<typeof ReadLogInputSchema>): Promise<string> => {
          const { lines, cursor, hasGap } = await client.request(ReadLogOutputSchema, (api, callOptions) =>
            api.diagnostics.log.query(request, callOptions),
          );
          if (hasGap)
            session.terminal.err(
              `some log lines may be missing because ${replica} restarted or its log buffer overflowed\n`,
            );
          for (const line of lines) printResult(session, line, () => formatLogLine(line));
          if (!follow && lines.length === request.limit)
            session.terminal.err(`Older lines may be omitted, because --limit is ${request.limit}.\n`);
          return cursor;
        };
        const cursor = await print(input);
        if (follow) await followLog(session, cursor, (after) => print({ ...input, limit: LOG_LINES_MAX, after }));
      }),
    );

/**
 * Polls for new log lines until the command is interrupted. Polling continues while the replica is unreachable, because
 * users usually want to see what the replica logs after it comes back.
 */
const followLog = async (
  session: Session,
  firstCursor: string,
  print: (after: string) => Promise<string>,
): Promise<void> => {
  const { signal } = session;
  for (let cursor = firstCursor, isDisconnected = false; ;) {
    await sleep(LOG_POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined);
    if (signal.aborted) return;
    try {
      cursor = await print(cursor);
      isDisconnected = false;
    } catch (thrown) {
      if (signal.aborted) return;
      const error = toAppError(thrown);
      if (!isRetryableQueryError(error) && error.code !== 'HOST_UNREACHABLE') throw error;
      if (!isDisconnected) createDisconnectReporter(session)(error);
      isDisconnected = true;
    }
  }
};

export const debugBundleCommand: CommandFactory = (run) =>
  defineCommand(
    'debug-bundle',
    'Create a debug bundle with the status, settings, events and logs of all replicas. Secrets are excluded. Works without quorum.',
    ['quorate cluster debug-bundle', 'quorate cluster debug-bundle --to /tmp/debug-bundle.json'],
  )
    .option(
      '--to <file>',
      'output file, which must not exist and is created with mode 0600 (default: quorate-debug-<time>.json)',
    )
    .action(
      run(async (session, { to }: { to?: string }) => {
        const bundle = await (await session.connect()).request(DebugBundleSchema, (api, callOptions) =>
          api.diagnostics.bundle.query(undefined, callOptions),
        );
        const file = to ?? bundleFileName(bundle);
        await writeFile(file, `${JSON.stringify(bundle, null, 1)}\n`, { mode: 0o600, flag: 'wx' }).catch(
          (cause: unknown) => {
            throw new AppError('INVALID_INPUT', {
              message: `cannot write ${file}`,
              hint: 'Use --to to specify a new file in a writable directory.',
              cause,
            });
          },
        );
        const { parts, missing } = bundle;
        const skippedLines = Object.entries(missing).map(
          ([section, reason]) => `${sanitizeLine(`skipped ${section}: ${reason}`)}\n`,
        );
        const summary = `Wrote ${count(Object.keys(parts).length, 'section')} to ${file}. The bundle contains names and addresses but no secrets. Review it before you share it.\n`;
        printResult(session, { file, parts: Object.keys(parts), missing }, () => [...skippedLines, summary].join(''));
      }),
    );
