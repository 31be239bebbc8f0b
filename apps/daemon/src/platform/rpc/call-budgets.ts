/** Applies the request budgets of project members to a procedure call. See `platform/budgets/DESIGN.md`. */
import type { Admission } from '../budgets/request-limiter';
import type { ChangeKind } from '../budgets/service';
import type { Actor } from './actor';
import type { ProcedureMeta } from './init';
import type { ProjectScope } from './project-scope';

/** A response counts as one more request for this many items, because the work grows with the length of a list. */
const ITEMS_PER_REQUEST = 50;

/** Returns the project that a request concerns, or null if it concerns none of the caller's projects. */
export const findOwnProject = (actor: Actor, meta: ProcedureMeta | undefined, { current }: ProjectScope) =>
  typeof meta?.project === 'object' && Object.hasOwn(actor.projectRoles, current) ? current : null;

/** Returns the value of `countsAs`, or its default. */
export const getChangeKind = (meta: ProcedureMeta | undefined): ChangeKind =>
  meta?.countsAs ?? (meta?.rest?.method === 'DELETE' ? 'release' : 'change');

/**
 * Counts an authorized call for its project, or else for the caller's first project. Releases, and calls on the
 * caller's own session and account, count for no project, so that the other members of a project cannot block them.
 *
 * @throws AppError `RATE_LIMITED`.
 */
export const enterProject = (
  admission: Admission,
  { actor, projects }: { readonly actor: Actor; readonly projects: ProjectScope },
  meta: ProcedureMeta | undefined,
): void => {
  const project = findOwnProject(actor, meta, projects) ?? Object.keys(actor.projectRoles).sort()[0];
  if (project === undefined || meta?.access === 'self' || getChangeKind(meta) === 'release') return;
  admission.enterProject(project);
};

/** Returns the number of further requests that a response counts as. */
export const getResponseCost = (data: unknown): number => {
  const lists = typeof data === 'object' && data !== null ? Object.values(data).filter(Array.isArray) : [];
  return Math.floor(lists.reduce((sum, { length }) => sum + length, 0) / ITEMS_PER_REQUEST);
};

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
