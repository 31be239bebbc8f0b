import { writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import {
  DebugBundleSchema,
  type HostsOutput,
  HostsOutputSchema,
  LOG_LINES_MAX,
  type LogLine,
  ReadLogInputSchema,
  ReadLogOutputSchema,
  SHOWN_LEVELS,
  type Vitals,
} from '@quorate/core/api/diagnostics';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { bundleFileName } from '@quorate/core/health/bundle-name';
import { Option } from 'commander';
import type { z } from 'zod';
import type { Session } from '../session';
import { type Column, oneLine, table } from '../view/table';
import { bytes, count } from '../view/words';
import { type AddCommand, checkInput, isRetryableQueryError, noun, show, verb, wholeNumber } from './command';
import { tellLost, watchPoll } from './watch';

type Host = HostsOutput['hosts'][number];

const hostsView = ({ hosts }: HostsOutput, { terminal }: Session): string => {
  const of = (title: string, cell: (vitals: Vitals) => string, extra?: number): Column<Host> => ({
    title,
    cell: ({ vitals }) => (vitals === null ? '-' : cell(vitals)),
    ...(extra === undefined ? {} : { extra }),
  });
  const use = (one: Vitals['etcd']): string => (one === null ? '-' : `${one.cpuPercent}%, ${bytes(one.residentBytes)}`);
  const columns = [
    { title: 'REPLICA', cell: ({ replica }: Host) => replica },
    of('CPU', ({ cpu }) => `${cpu.busyPercent}% of ${count(cpu.count, 'CPU')}`),
    of('MEMORY FREE', ({ memory }) => `${bytes(memory.availableBytes)} of ${bytes(memory.totalBytes)}`),
    of('DISK FREE', ({ disks }) => disks.map(({ freeBytes }) => bytes(freeBytes)).join(', ')),
    of('QUORATED', ({ daemon }) => use(daemon), 2),
    of('ETCD', ({ etcd }) => use(etcd), 2),
    of('CLOCK OFFSET', ({ clockOffsetMs }) => `${clockOffsetMs > 0 ? '+' : ''}${clockOffsetMs} ms`),
    of(
      'LATENCY (RTT)',
      ({ roundTrips }) =>
        roundTrips.map(({ to, ms }) => `${to} ${ms === null ? 'unreachable' : `${ms} ms`}`).join(', '),
      1,
    ),
  ];
  return [
    table<Host>(columns, hosts, terminal),
    ...hosts.flatMap(({ problem }) => (problem === null ? [] : [`${oneLine(problem)}\n`])),
  ].join('');
};

const hostsCommand: AddCommand = (run) =>
  verb(
    'hosts',
    "Show CPU usage, free memory, free disk space, clock offset and network latency for each replica's host. Works without quorum.",
    ['quorate debug hosts', 'quorate debug hosts --watch'],
  )
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, { watch }: { watch?: boolean }) => {
        const client = await session.connect();
        const read = () => client.ask(HostsOutputSchema, (api, at) => api.diagnostics.hosts.query(undefined, at));
        if (watch) return watchPoll(session, read, (all) => hostsView(all, session));
        const all = await read();
        return show(session, all, () => hostsView(all, session));
      }),
    );

const FOLLOW_MS = 1_000;
const lineView = ({ at, level, message, facts }: LogLine): string =>
  `${oneLine(`${at}  ${level.padEnd(5)}  ${message}  ${facts}`).trim()}\n`;

type LogOptions = {
  readonly etcd?: boolean;
  readonly level: LogLine['level'];
  readonly text?: string;
  readonly limit: string;
  readonly follow?: boolean;
};

const logCommand: AddCommand = (run) =>
  verb('logs', 'Print the most recent log lines of a replica. Works without quorum.', [
    'quorate debug logs quorate-1 --level warn',
    'quorate debug logs quorate-1 --etcd --text election --follow',
  ])
    .argument('[replica]', 'replica name (default: the connected replica)')
    .option('--etcd', "show the replica's etcd log instead of the quorated log")
    .addOption(new Option('--level <level>', 'minimum log level to show').choices(SHOWN_LEVELS).default('debug'))
    .option('--text <text>', 'show only lines that contain this text (case-insensitive)')
    .option('--limit <n>', `number of recent lines to show, up to ${LOG_LINES_MAX}`, '200')
    .option('--follow', 'stream new log lines until interrupted')
    .action(
      run(async (session, { etcd, level, text, limit, follow }: LogOptions, [name]) => {
        const client = await session.connect();
        const replica =
          name ??
          (await client.ask(ClusterStatusSchema, (api, at) => api.cluster.status.query(undefined, at))).servedBy.name;
        const input = checkInput(ReadLogInputSchema, {
          replica,
          source: etcd ? 'etcd' : 'daemon',
          level,
          text,
          limit: wholeNumber('--limit', limit),
        });
        const print = async (asked: z.input<typeof ReadLogInputSchema>): Promise<string> => {
          const { lines, cursor, hasGap } = await client.ask(ReadLogOutputSchema, (api, at) =>
            api.diagnostics.log.query(asked, at),
          );
          if (hasGap)
            session.terminal.err(
              `some log lines may be missing because ${replica} restarted or its log buffer overflowed\n`,
            );
          for (const line of lines) show(session, line, () => lineView(line));
          return cursor;
        };
        const cursor = await print(input);
        if (follow) await followLog(session, cursor, (after) => print({ ...input, limit: LOG_LINES_MAX, after }));
      }),
    );

/** Also while the replica is away: what it says when it is back is what people wait for. */
const followLog = async (session: Session, first: string, print: (after: string) => Promise<string>): Promise<void> => {
  const { signal } = session;
  for (let cursor = first, isLost = false; ; ) {
    await sleep(FOLLOW_MS, undefined, { signal }).catch(() => undefined);
    if (signal.aborted) return;
    try {
      cursor = await print(cursor);
      isLost = false;
    } catch (thrown) {
      if (signal.aborted) return;
      const error = toAppError(thrown);
      if (!isRetryableQueryError(error) && error.code !== 'HOST_UNREACHABLE') throw error;
      if (!isLost) tellLost(session)(error);
      isLost = true;
    }
  }
};

const bundleCommand: AddCommand = (run) =>
  verb(
    'bundle',
    'Create a debug bundle with the status, settings, events and logs of all replicas. Secrets are excluded. Works without quorum.',
    ['quorate debug bundle', 'quorate debug bundle --to /tmp/debug-bundle.json'],
  )
    .option(
      '--to <file>',
      'output file, which must not exist and is created with mode 0600 (default: quorate-debug-<time>.json)',
    )
    .action(
      run(async (session, { to }: { to?: string }) => {
        const bundle = await (await session.connect()).ask(DebugBundleSchema, (api, at) =>
          api.diagnostics.bundle.query(undefined, at),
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
        const without = Object.entries(missing).map(([part, why]) => `${oneLine(`skipped ${part}: ${why}`)}\n`);
        const told = `Wrote ${count(Object.keys(parts).length, 'section')} to ${file}. The bundle contains names and addresses but no secrets. Review it before you share it.\n`;
        show(session, { file, parts: Object.keys(parts), missing }, () => [...without, told].join(''));
      }),
    );

/** `quorate debug …`. */
export const debugCommand = noun('debug', 'Collect logs, host metrics and debug bundles from any replica.', [
  hostsCommand,
  logCommand,
  bundleCommand,
]);
