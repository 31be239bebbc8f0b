/**
 * The diagnostics service provides the host statistics and logs of every replica through any replica.
 * It needs neither a quorum nor a running etcd on the target host. It only reports data, and leaves the evaluation to
 * the health checks.
 */
import {
  type HostStats,
  HostStatsSchema,
  type HostsOutput,
  type LogQuery,
  type ReadLogOutput,
  ReadLogOutputSchema,
} from '@quorate/core/api/diagnostics';
import type { Disk } from '@quorate/core/cluster/disk';
import type { Member } from '@quorate/core/cluster/member';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdProcess } from '@quorate/etcd/api';
import { createHostStatsMeter } from '@quorate/host/host-stats';
import { systemClock } from '@quorate/kit/clock';
import type { LogTail } from '@quorate/kit/log-tail';
import type * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { readLog } from './read-log';

type DiagnosticsContext = Pick<ServiceContext, 'client' | 'clock' | 'observer'> & {
  readonly disks: { readonly now: () => readonly Disk[] };
};
type DiagnosticsDeps = { readonly logTail: LogTail | null; readonly etcdProcess: () => EtcdProcess | null };

/** The timeout is generous, because the host of interest is often the slow one. */
const REQUEST_TIMEOUT_MS = 2_500;

export const createDiagnosticsService = (context: DiagnosticsContext, { logTail, etcdProcess }: DiagnosticsDeps) => {
  const { client, clock, disks, observer } = context;
  const members = () => observer.feed.get().members;
  const measure = createHostStatsMeter(systemClock, () => etcdProcess()?.pid ?? null);

  const localHostStats = async (signal: AbortSignal): Promise<HostStats> => ({
    ...(await measure(signal)),
    disks: [...disks.now()],
    roundTrips: members().flatMap(({ isSelf, name, phase, rttMs }) =>
      isSelf ? [] : [{ to: name, ms: phase === 'unreachable' ? null : rttMs }],
    ),
    clockOffsetMs: Math.round(systemClock.now() - clock.now()),
  });
  const localLog = (query: LogQuery): ReadLogOutput =>
    readLog(query.source === 'etcd' ? (etcdProcess()?.tail ?? null) : logTail, query);

  const callReplica = async <S extends z.ZodType>(
    { name, replicaUrl }: Member,
    call: { path: string; body: unknown; schema: S; signal: AbortSignal },
  ) => {
    try {
      if (replicaUrl === null) throw new AppError('DAEMON_UNREACHABLE', { message: "the host's address is unknown" });
      return await client().call({ ...call, url: replicaUrl, method: 'POST', timeoutMs: REQUEST_TIMEOUT_MS });
    } catch (error) {
      call.signal.throwIfAborted();
      // Do not pass on the original error code. A client would blame this replica and fail over to another one.
      throw new AppError('HOST_UNREACHABLE', {
        message: `host ${name} is not responding: ${toAppError(error).message}`,
        hint: 'Run "journalctl -u quorated" on that host.',
        cause: error,
      });
    }
  };

  /** Calls `query` for every member, and returns each member's response or error message. */
  const queryAllMembers = <T>(query: (member: Member) => Promise<T>, signal: AbortSignal) =>
    Promise.all(
      members().map(async (member) => {
        const replica = member.name || member.id;
        try {
          return { replica, response: await query(member), problem: null };
        } catch (error) {
          signal.throwIfAborted();
          return { replica, response: null, problem: toAppError(error).message };
        }
      }),
    );

  return {
    /** Returns the statistics of this host. The two `local` functions serve requests from other replicas. */
    localHostStats,
    localLog,
    hosts: async (signal: AbortSignal): Promise<HostsOutput> => {
      const call = { path: '/v1/replica/vitals', body: {}, schema: HostStatsSchema, signal };
      const results = await queryAllMembers(
        (member) => (member.isSelf ? localHostStats(signal) : callReplica(member, call)),
        signal,
      );
      return { hosts: results.map(({ replica, response, problem }) => ({ replica, vitals: response, problem })) };
    },
    /**
     * Returns log lines of the named replica.
     * @throws AppError `MEMBER_NOT_FOUND` or `HOST_UNREACHABLE`.
     */
    log: async (
      { replica, ...query }: LogQuery & { readonly replica: string },
      signal: AbortSignal,
    ): Promise<ReadLogOutput> => {
      const member = members().find(({ name }) => name === replica);
      if (member === undefined)
        throw new AppError('MEMBER_NOT_FOUND', {
          message: `no member is named ${replica}`,
          data: { desired: replica },
        });
      return member.isSelf
        ? localLog(query)
        : callReplica(member, { path: '/v1/replica/log', body: query, schema: ReadLogOutputSchema, signal });
    },
  };
};
export type DiagnosticsService = ReturnType<typeof createDiagnosticsService>;
