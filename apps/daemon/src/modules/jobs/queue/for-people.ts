/** Jobs and schedules may name the one replica that runs them: a name that nobody has is refused, and a job that waits says whom for. */
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { isStranded, waitsFor } from '@quorate/core/jobs/waits-for';
import type { Here } from '../../../platform/context';
import type { ExternalWorkers } from '../external-workers/external-workers';
import type { JobsService } from './jobs-service';

/** Why jobs may not begin, as known now. */
export type Waiting = {
  /** Kinds that no worker takes; with a name, of that queue. */
  readonly waits: { readonly idleKinds: (queue?: string) => readonly string[] };
  /** `hold` null: this cluster acts outside of itself. */
  readonly outward: { readonly told: () => { readonly hold: unknown } };
};

/** Throws INVALID_INPUT when no member has this name. */
type RequireReplica = (name: string, signal: AbortSignal) => Promise<void>;

export const createRequireReplica =
  ({ observer, etcd }: Pick<Here, 'observer' | 'etcd'>): RequireReplica =>
  async (name, signal) => {
    const names = observer.feed.get().members.flatMap((member) => (member.name === '' ? [] : [member.name]));
    // Somebody may have joined since the last look.
    if (names.includes(name) || (await etcd.memberList({ signal })).some((member) => member.name === name)) return;
    throw new AppError('INVALID_INPUT', {
      message: `no member of this cluster is named ${name}`,
      hint: `Members: ${names.join(', ')}.`,
      data: { replica: name },
    });
  };

type RequireCommand = (
  jobs: readonly Pick<EnqueueJob, 'kind' | 'payload' | 'replica'>[],
  signal: AbortSignal,
) => Promise<void>;
type Checks = {
  readonly requireReplica: RequireReplica;
  readonly requireCommand: RequireCommand;
};
const WORKERS_MAX = 200;
const COMMAND = 'command.run';

/**
 * Throws INVALID_INPUT for a command that no replica allows: each attempt would only be refused. While a worker of any member is not there nobody can tell
 * what it allows, and the job is taken.
 */
export const createRequireCommand =
  (workers: Pick<ExternalWorkers, 'list'>, { observer }: Pick<Here, 'observer'>): RequireCommand =>
  async (jobs, signal) => {
    const wanted = jobs.filter(({ kind }) => kind === COMMAND);
    if (wanted.length === 0) return;
    const replicas = (await workers.list({ limit: WORKERS_MAX }, signal)).workers.filter(
      ({ type }) => type === 'replica',
    );
    if (observer.feed.get().members.some((member) => !replicas.some(({ name }) => name === member.name))) return;
    for (const { payload, replica } of wanted) {
      const there = replicas.filter(({ name }) => replica === undefined || name === replica);
      if (there.some(({ commands }) => commands === null || commands.includes(String(payload['command'])))) continue;
      const allowed = [...new Set(there.flatMap(({ commands }) => commands ?? []))];
      throw new AppError('INVALID_INPUT', {
        message: `${replica === undefined ? 'no replica allows' : `replica ${replica} does not allow`} the command ${String(payload['command']).slice(0, 200)}`,
        hint: `Add the command to workers.commands in a replica's configuration, and restart that replica. ${allowed.length === 0 ? 'No commands are currently allowed' : `Currently allowed: ${allowed.join(', ')}`}.`,
      });
    }
  };

/** The queue as people ask it. What Quorate enqueues for its own replicas goes past it. */
export const jobsForPeople = (
  jobs: JobsService,
  { observer, waits, outward }: Pick<Here, 'observer'> & Waiting,
  { requireReplica, requireCommand }: Checks,
): JobsService => {
  const waited = (job: Job): string | null =>
    job.phase === 'queued' && outward.told().hold !== null
      ? 'an administrator to run "quorate cluster take-over", because this cloned or restored cluster is suspended'
      : waitsFor(job, observer.feed.get().members, (kind) => !waits.idleKinds().includes(kind));
  const hasNobody = (work: Parameters<typeof isStranded>[0]): boolean =>
    isStranded(work, { members: observer.feed.get().members, idleKinds: waits.idleKinds() });
  const tell = (job: Job): Job => ({
    ...job,
    waitsFor: waited(job),
    ...(job.phase === 'queued' && hasNobody(job) ? { isStranded: true } : {}),
  });
  return {
    ...jobs,
    enqueue: async (wanted, asking) => {
      if (wanted.some(({ kind, replica }) => replica !== undefined || kind === COMMAND)) {
        for (const replica of new Set(wanted.flatMap((job) => job.replica ?? [])))
          await requireReplica(replica, asking.signal);
        await requireCommand(wanted, asking.signal);
      }
      return jobs.enqueue(wanted, asking);
    },
    queues: async (signal) =>
      (await jobs.queues(signal)).map((queue) => ({ ...queue, idleKinds: [...waits.idleKinds(queue.name)] })),
    show: async (id, signal) => tell(await jobs.show(id, signal)),
    list: async (input, signal) => {
      if (input.stranded && (input.phase ?? 'queued') !== 'queued') return { jobs: [], nextCursor: null };
      const page = await jobs.list(
        input.stranded ? { ...input, phase: 'queued', isOfClass: hasNobody } : input,
        signal,
      );
      return { ...page, jobs: page.jobs.map(tell) };
    },
    watch: async function* (id, signal) {
      for await (const job of jobs.watch(id, signal)) yield tell(job);
    },
  };
};
