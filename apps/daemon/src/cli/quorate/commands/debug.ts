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
import { bytes } from '../view/words';
import { type AddCommand, checkInput, mayPass, noun, show, verb, wholeNumber } from './command';
import { tellLost, watchPoll } from './watch';

type Host = HostsOutput['hosts'][number];

const hostsView = ({ hosts }: HostsOutput, { terminal }: Session): string => {
  const of = (title: string, cell: (vitals: Vitals) => string, extra?: number): Column<Host> => ({
    title,
    cell: ({ vitals }) => (vitals === null ? '-' : cell(vitals)),
    ...(extra === undefined ? {} : { extra }),
  });
  const use = (one: Vitals['etcd']): string => (one === null ? '-' : `${one.cpuPercent} %, ${bytes(one.residentBytes)}`);
  const columns = [
    { title: 'REPLICA', cell: ({ replica }: Host) => replica },
    of('CPU', ({ cpu }) => `${cpu.busyPercent} % of ${cpu.count}`),
    of('MEMORY FREE', ({ memory }) => `${bytes(memory.availableBytes)} of ${bytes(memory.totalBytes)}`),
    of('DISK FREE', ({ disks }) => disks.map(({ freeBytes }) => bytes(freeBytes)).join(', ')),
    of('QUORATED', ({ daemon }) => use(daemon), 2),
    of('ETCD', ({ etcd }) => use(etcd), 2),
    of('CLOCK', ({ clockOffsetMs }) => `${clockOffsetMs > 0 ? '+' : ''}${clockOffsetMs} ms`),
    of('ROUND TRIPS', ({ roundTrips }) => roundTrips.map(({ to, ms }) => `${to} ${ms === null ? 'none' : `${ms} ms`}`).join(', '), 1),
  ];
  return [table<Host>(columns, hosts, terminal), ...hosts.flatMap(({ problem }) => (problem === null ? [] : [`${oneLine(problem)}\n`]))].join('');
};

const hostsCommand: AddCommand = (run) =>
  verb('hosts', 'Show processor, memory, free disk, clock and round trips of the host of each replica. Works without quorum too.', [
    'quorate debug hosts',
    'quorate debug hosts --watch',
  ])
    .option('--watch', 'go on showing them until interrupted')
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
const lineView = ({ at, level, message, facts }: LogLine): string => `${oneLine(`${at}  ${level.padEnd(5)}  ${message}  ${facts}`).trim()}\n`;

type LogOptions = { readonly etcd?: boolean; readonly level: LogLine['level']; readonly text?: string; readonly limit: string; readonly follow?: boolean };

const logCommand: AddCommand = (run) =>
  verb('logs', 'Print the end of the log of any replica, oldest first. Works without quorum too.', [
    'quorate debug log quorate-1 --level warn',
    'quorate debug log quorate-1 --etcd --text election --follow',
  ])
    .argument('[replica]', 'its name; default: the one that is asked')
    .option('--etcd', 'that of its etcd')
    .addOption(new Option('--level <level>', 'the least severe that is wanted').choices(SHOWN_LEVELS).default('debug'))
    .option('--text <text>', 'only lines that contain this, in whatever case')
    .option('--limit <n>', `the newest so many, ${LOG_LINES_MAX} at most`, '200')
    .option('--follow', 'then each further line, until interrupted')
    .action(
      run(async (session, { etcd, level, text, limit, follow }: LogOptions, [name]) => {
        const client = await session.connect();
        const replica = name ?? (await client.ask(ClusterStatusSchema, (api, at) => api.cluster.status.query(undefined, at))).servedBy.name;
        const input = checkInput(ReadLogInputSchema, { replica, source: etcd ? 'etcd' : 'daemon', level, text, limit: wholeNumber('--limit', limit) });
        const print = async (asked: z.input<typeof ReadLogInputSchema>): Promise<string> => {
          const { lines, cursor, hasGap } = await client.ask(ReadLogOutputSchema, (api, at) => api.diagnostics.log.query(asked, at));
          if (hasGap) session.terminal.err(`lines may be missing here: ${replica} has started anew, or wrote more than it keeps\n`);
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
      if (!mayPass(error) && error.code !== 'HOST_UNREACHABLE') throw error;
      if (!isLost) tellLost(session)(error);
      isLost = true;
    }
  }
};

const bundleCommand: AddCommand = (run) =>
  verb('bundle', 'Write state, settings, events and the logs of all replicas to one file, without secrets. Works without quorum too.', [
    'quorate debug bundle',
    'quorate debug bundle --to /tmp/for-the-report.json',
  ])
    .option('--to <file>', 'the file to write, mode 0600; must not be there yet. Default: quorate-debug-<time>.json')
    .action(
      run(async (session, { to }: { to?: string }) => {
        const bundle = await (await session.connect()).ask(DebugBundleSchema, (api, at) => api.diagnostics.bundle.query(undefined, at));
        const file = to ?? bundleFileName(bundle);
        await writeFile(file, `${JSON.stringify(bundle, null, 1)}\n`, { mode: 0o600, flag: 'wx' }).catch((cause: unknown) => {
          throw new AppError('INVALID_INPUT', {
            message: `cannot write ${file}`,
            hint: 'Name a file with --to that is not there yet, in a directory that you may write.',
            cause,
          });
        });
        const { parts, missing } = bundle;
        const without = Object.entries(missing).map(([part, why]) => `${oneLine(`without ${part}: ${why}`)}\n`);
        const told = `${Object.keys(parts).length} parts written to ${file}. It holds no secrets, but names and addresses: read it before you pass it on.\n`;
        show(session, { file, parts: Object.keys(parts), missing }, () => [...without, told].join(''));
      }),
    );

/** `quorate debug …`. */
export const debugCommand = noun('debug', 'A look into the hosts, through any replica.', [hostsCommand, logCommand, bundleCommand]);
