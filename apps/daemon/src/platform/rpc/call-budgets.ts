/** Applies the limits on requests to a procedure call. See `platform/budgets/DESIGN.md`. */
import type { CpuAccount } from '../budgets/cpu-limiter';
import type { Admission } from '../budgets/request-limiter';
import type { ChangeKind } from '../budgets/service';
import type { Actor } from './actor';
import type { ProcedureMeta } from './init';
import type { ProjectScope } from './project-scope';

/** Returns the project that a request concerns, or null if it concerns none of the caller's projects. */
export const findOwnProject = (actor: Actor, meta: ProcedureMeta | undefined, { current }: ProjectScope) =>
  typeof meta?.project === 'object' && Object.hasOwn(actor.projectRoles, current) ? current : null;

/** Returns the value of `countsAs`, or its default. */
export const getChangeKind = (meta: ProcedureMeta | undefined): ChangeKind =>
  meta?.countsAs ?? (meta?.rest?.method === 'DELETE' ? 'release' : 'change');

/**
 * Returns the project for which a member's authorized call counts: its own, or else the caller's first project. Releases
 * and calls on the caller's account count for none, so that the other members of a project cannot block them.
 */
export const findChargedProject = (actor: Actor, meta: ProcedureMeta | undefined, projects: ProjectScope) =>
  meta?.access === 'self' || getChangeKind(meta) === 'release'
    ? undefined
    : (findOwnProject(actor, meta, projects) ?? Object.keys(actor.projectRoles).sort()[0]);

/** Returns true for the calls of queue and key-value clients, whose throughput depends on sharing commits. */
export const isBulkCall = ({ role }: Actor, path: string, meta: ProcedureMeta | undefined): boolean =>
  (role === 'operator' || role === 'admin') &&
  ['jobs', 'kv'].includes(meta?.scope ?? meta?.rest?.tag ?? '') &&
  !path.startsWith('schedules.');

/** Charges for each event of a subscription, and applies the caller's limits between the events. */
export async function* measureEvents(
  cpu: CpuAccount,
  stream: AsyncGenerator<unknown, void>,
  closing: AbortSignal,
): AsyncGenerator<unknown, void, unknown> {
  const { run, close } = cpu.measure();
  try {
    for (;;) {
      const event = await run(() => stream.next());
      if (event.done) return;
      yield event.value;
      await cpu.pause(closing);
    }
  } finally {
    close();
    await stream.return();
  }
}

/** Frees the slot of a subscription when its stream ends or its client disconnects, even if it was never read. */
export const leaveAfterStream = (
  { leave }: Admission,
  stream: AsyncIterable<unknown>,
  signal: AbortSignal | undefined,
): AsyncGenerator<unknown, void, unknown> => {
  if (signal?.aborted) leave();
  signal?.addEventListener('abort', leave, { once: true });
  return (async function* () {
    try {
      yield* stream;
    } finally {
      signal?.removeEventListener('abort', leave);
      leave();
    }
  })();
};
