/**
 * Opens the room: a look into each host of the cluster through any replica. It needs neither a quorum nor an etcd that runs there.
 *
 * Owns: what a host tells of itself, its figures over weeks, and asking the others. Never: judges anything (findings are health's).
 */
import { join } from 'node:path';
import {
  type HostsOutput,
  type LogQuery,
  type ReadLogOutput,
  ReadLogOutputSchema,
  type TrendsInput,
  type TrendsOutput,
  TrendValuesSchema,
  type Vitals,
  VitalsSchema,
} from '@quorate/core/api/diagnostics';
import type { MetricsPoint } from '@quorate/core/api/metrics';
import type { Member } from '@quorate/core/cluster/member';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { Disk } from '@quorate/core/health/disk';
import type { EtcdProcess } from '@quorate/etcd/api';
import { createVitalsMeter, readHostUse } from '@quorate/host/vitals';
import { systemClock } from '@quorate/kit/clock';
import type { LogTail } from '@quorate/kit/log-tail';
import type { z } from 'zod';
import type { Here } from '../../../platform/context';
import { readLog } from './read-log';
import { createTrends, planGrid } from './trends';

type DiagnosticsHere = Pick<Here, 'client' | 'clock' | 'closer' | 'logger' | 'observer' | 'paths' | 'self'> & {
  readonly disks: { readonly now: () => readonly Disk[] };
  readonly recorder: { readonly onPoint: (listener: (point: MetricsPoint) => void) => void };
};
type Given = { readonly logTail: LogTail | null; readonly etcdProcess: () => EtcdProcess | null };

/** A host that is in trouble is slow, and is the one that is wanted. */
const ASK_MS = 2_500;

export const openDiagnosticsRoom = (here: DiagnosticsHere, { logTail, etcdProcess }: Given) => {
  const { client, clock, disks, observer } = here;
  const trends = openTrends(here);
  const members = () => observer.feed.get().members;
  const measure = createVitalsMeter(systemClock, () => etcdProcess()?.pid ?? null);

  const ownVitals = async (signal: AbortSignal): Promise<Vitals> => ({
    ...(await measure(signal)),
    disks: [...disks.now()],
    roundTrips: members().flatMap(({ isSelf, name, phase, rttMs }) =>
      isSelf ? [] : [{ to: name, ms: phase === 'unreachable' ? null : rttMs }],
    ),
    clockOffsetMs: Math.round(systemClock.now() - clock.now()),
  });
  const ownLog = (query: LogQuery): ReadLogOutput =>
    readLog(query.source === 'etcd' ? (etcdProcess()?.tail ?? null) : logTail, query);

  const ask = async <S extends z.ZodType>(
    { name, replicaUrl }: Member,
    call: { path: string; body: unknown; schema: S; signal: AbortSignal },
  ) => {
    try {
      if (replicaUrl === null)
        throw new AppError('DAEMON_UNREACHABLE', { message: "the replica's address is unknown" });
      return await client().call({ ...call, url: replicaUrl, method: 'POST', timeoutMs: ASK_MS });
    } catch (error) {
      call.signal.throwIfAborted();
      const hint = 'Run "journalctl -u quorated" on the host of that replica.';
      if (isAppError(error, 'NOT_FOUND'))
        throw new AppError('UNSUPPORTED', {
          message: `replica ${name} runs a version of Quorate that does not support remote diagnostics`,
          hint,
          cause: error,
        });
      // Not the code of a replica that was asked itself: clients would leave the one that tells them.
      throw new AppError('HOST_UNREACHABLE', {
        message: `replica ${name} is not responding: ${toAppError(error).message}`,
        hint,
        cause: error,
      });
    }
  };

  /** Of every member its answer, or why there is none. */
  const askAll = <T>(look: (member: Member) => Promise<T>, signal: AbortSignal) =>
    Promise.all(
      members().map(async (member) => {
        const replica = member.name || member.id;
        try {
          return { replica, answer: await look(member), problem: null };
        } catch (error) {
          signal.throwIfAborted();
          return { replica, answer: null, problem: toAppError(error).message };
        }
      }),
    );

  return {
    /** For other replicas. */
    ownVitals,
    ownLog,
    ownTrends: trends.read,
    hosts: async (signal: AbortSignal): Promise<HostsOutput> => {
      const call = { path: '/v1/replica/vitals', body: {}, schema: VitalsSchema, signal };
      const all = await askAll((member) => (member.isSelf ? ownVitals(signal) : ask(member, call)), signal);
      return { hosts: all.map(({ replica, answer, problem }) => ({ replica, vitals: answer, problem })) };
    },
    trends: async (input: TrendsInput, signal: AbortSignal): Promise<TrendsOutput> => {
      const grid = planGrid(input, clock.now());
      const call = { path: '/v1/replica/trends', body: grid, schema: TrendValuesSchema, signal };
      const all = await askAll((member) => (member.isSelf ? trends.read(grid, signal) : ask(member, call)), signal);
      return {
        from: new Date(grid.firstMinute * 60_000).toISOString(),
        stepSeconds: grid.stepMinutes * 60,
        count: grid.count,
        replicas: all.map(({ replica, answer, problem }) => ({ replica, metrics: answer, problem })),
      };
    },
    /** Throws MEMBER_NOT_FOUND, HOST_UNREACHABLE, UNSUPPORTED. */
    log: async (
      { replica, ...query }: LogQuery & { readonly replica: string },
      signal: AbortSignal,
    ): Promise<ReadLogOutput> => {
      const member = members().find(({ name }) => name === replica);
      if (member === undefined)
        throw new AppError('MEMBER_NOT_FOUND', { message: `no member is named ${replica}`, data: { wanted: replica } });
      return member.isSelf
        ? ownLog(query)
        : ask(member, { path: '/v1/replica/log', body: query, schema: ReadLogOutputSchema, signal });
    },
  };
};
export type DiagnosticsRoom = ReturnType<typeof openDiagnosticsRoom>;

const openTrends = ({ clock, closer, disks, logger, paths, recorder, self }: DiagnosticsHere) => {
  const trends = createTrends({
    file: join(paths.dataDir, 'trends'),
    clock,
    logger: logger.child({ component: 'diagnostics' }),
    memberId: () => self().memberId,
    hostUse: readHostUse,
    diskFreeBytes: () => disks.now().find(({ use }) => use === 'data')?.freeBytes ?? null,
  });
  closer.push('trends', trends.close);
  recorder.onPoint(trends.note);
  return trends;
};
