/**
 * Opens the room: a look into each host of the cluster through any replica. It needs neither a quorum nor an etcd that runs there.
 *
 * Owns: what a host tells of itself, and asking the others. Never: keeps anything, judges anything (findings are health's).
 */
import { type HostsOutput, type LogQuery, type ReadLogOutput, ReadLogOutputSchema, type Vitals, VitalsSchema } from '@quorate/core/api/diagnostics';
import type { Member } from '@quorate/core/cluster/member';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { Disk } from '@quorate/core/health/disk';
import type { z } from 'zod';
import type { EtcdProcess } from '../../etcd/api';
import type { Here } from '../../here';
import { createVitalsMeter } from '../../host/vitals';
import { systemClock } from '../../kit/clock';
import type { LogTail } from '../../kit/log-tail';
import { readLog } from './read-log';

type DiagnosticsHere = Pick<Here, 'client' | 'clock' | 'observer'> & { readonly disks: { readonly now: () => readonly Disk[] } };
type Given = { readonly logTail: LogTail | null; readonly etcdProcess: () => EtcdProcess | null };

/** A host that is in trouble is slow, and is the one that is wanted. */
const ASK_MS = 2_500;

export const openDiagnosticsRoom = ({ client, clock, disks, observer }: DiagnosticsHere, { logTail, etcdProcess }: Given) => {
  const members = () => observer.feed.get().members;
  const measure = createVitalsMeter(systemClock, () => etcdProcess()?.pid ?? null);

  const ownVitals = async (signal: AbortSignal): Promise<Vitals> => ({
    ...(await measure(signal)),
    disks: [...disks.now()],
    roundTrips: members().flatMap(({ isSelf, name, phase, rttMs }) => (isSelf ? [] : [{ to: name, ms: phase === 'unreachable' ? null : rttMs }])),
    clockOffsetMs: Math.round(systemClock.now() - clock.now()),
  });
  const ownLog = (query: LogQuery): ReadLogOutput => readLog(query.source === 'etcd' ? (etcdProcess()?.tail ?? null) : logTail, query);

  const ask = async <S extends z.ZodType>({ name, replicaUrl }: Member, call: { path: string; body: unknown; schema: S; signal: AbortSignal }) => {
    try {
      if (replicaUrl === null) throw new AppError('DAEMON_UNREACHABLE', { message: 'its address is not known' });
      return await client().call({ ...call, url: replicaUrl, method: 'POST', timeoutMs: ASK_MS });
    } catch (error) {
      call.signal.throwIfAborted();
      const hint = 'On its host: journalctl -u quorated.';
      if (isAppError(error, 'NOT_FOUND'))
        throw new AppError('UNSUPPORTED', { message: `${name} runs a version that cannot be looked into`, hint, cause: error });
      // Not the code of a replica that was asked itself: clients would leave the one that tells them.
      throw new AppError('HOST_UNREACHABLE', { message: `${name} does not answer: ${toAppError(error).message}`, hint, cause: error });
    }
  };

  return {
    /** For other replicas. */
    ownVitals,
    ownLog,
    hosts: async (signal: AbortSignal): Promise<HostsOutput> => {
      const look = async (member: Member) => {
        const replica = member.name || member.id;
        try {
          const vitals = await (member.isSelf ? ownVitals(signal) : ask(member, { path: '/v1/replica/vitals', body: {}, schema: VitalsSchema, signal }));
          return { replica, vitals, problem: null };
        } catch (error) {
          signal.throwIfAborted();
          return { replica, vitals: null, problem: toAppError(error).message };
        }
      };
      return { hosts: await Promise.all(members().map(look)) };
    },
    /** Throws MEMBER_NOT_FOUND, HOST_UNREACHABLE, UNSUPPORTED. */
    log: async ({ replica, ...query }: LogQuery & { readonly replica: string }, signal: AbortSignal): Promise<ReadLogOutput> => {
      const member = members().find(({ name }) => name === replica);
      if (member === undefined) throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the name ${replica}`, data: { wanted: replica } });
      return member.isSelf ? ownLog(query) : ask(member, { path: '/v1/replica/log', body: query, schema: ReadLogOutputSchema, signal });
    },
  };
};
export type DiagnosticsRoom = ReturnType<typeof openDiagnosticsRoom>;
