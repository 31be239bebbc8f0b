/**
 * Implements the hidden command `quorate __complete KIND`, which completion scripts run to get resource names from the
 * cluster. If the lookup fails or is slow, the command prints nothing, not even an error.
 */
import { ListApiTokensOutputSchema, ListSessionsOutputSchema, ListUsersOutputSchema } from '@quorate/core/api/access';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { ListJobsOutputSchema, ListQueuesOutputSchema } from '@quorate/core/api/jobs';
import { ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { ResourceKind } from '@quorate/core/api/resources';
import { ListSchedulesOutputSchema } from '@quorate/core/api/schedules';
import { getRouter, type QuorateClient } from '../client';
import { createSession, type Session, type SessionDeps } from '../session';
import { OTHER_CANDIDATE_KINDS, type OtherCandidateKind } from './tree';

/** The user is waiting after pressing Tab, but the time also includes a TLS handshake with a remote or busy replica. */
const TIMEOUT_MS = 3_000;
const PAGE = { limit: 200 };

/** Prints one candidate per line. `args` has the form `__complete KIND [--context NAME] [--project NAME]`. */
export const printCandidates = async (args: readonly string[], deps: SessionDeps): Promise<void> => {
  const [, kind] = args;
  const getOption = (flag: string) => (args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined);
  const list = findLister(kind);
  if (list === undefined) return;
  const signal = AbortSignal.any([deps.signal, AbortSignal.timeout(TIMEOUT_MS)]);
  const session = createSession(
    { ...deps, signal },
    { context: getOption('--context'), project: getOption('--project'), allProjects: kind === 'projects' },
  );
  try {
    const candidates = await list(session);
    // Omit names that the shell could split or interpret.
    deps.terminal.out(
      candidates
        .filter((word) => /^[\w.@:+-]+$/.test(word))
        .map((word) => `${word}\n`)
        .join(''),
    );
  } catch {
    // A failed lookup offers no candidates.
  }
};

const findLister = (word: string | undefined): ((session: Session) => Promise<string[]>) | undefined => {
  const kind = Object.values(RESOURCE_KINDS).find(({ plural }) => plural === word);
  if (kind !== undefined) return async (session) => listResourceNames(await session.connect(), kind);
  const other = OTHER_CANDIDATE_KINDS.find((candidate) => candidate === word);
  if (other === 'contexts') return async ({ contexts }) => Object.keys((await contexts.read()).contexts);
  return other && (async (session) => LISTERS[other](await session.connect()));
};

const listResourceNames = async (client: QuorateClient, kind: ResourceKind): Promise<string[]> => {
  const { items } = await client.request(kind.listSchema, (api, call) => getRouter(api, kind).list.query(PAGE, call));
  return items.map(({ metadata }) => metadata.fullName);
};

const LISTERS: Record<Exclude<OtherCandidateKind, 'contexts'>, (client: QuorateClient) => Promise<string[]>> = {
  members: async (client) => (await client.members()).members.map(({ name, id }) => (name === '' ? id : name)),
  users: async (client) =>
    (
      await client.request(ListUsersOutputSchema, (api, callOptions) => api.access.users.list.query(PAGE, callOptions))
    ).users.map(({ userName }) => userName),
  sessions: async (client) =>
    (
      await client.request(ListSessionsOutputSchema, (api, callOptions) =>
        api.access.sessions.list.query({ ...PAGE, all: true }, callOptions),
      )
    ).sessions.map(({ id }) => id),
  tokens: async (client) =>
    (
      await client.request(ListApiTokensOutputSchema, (api, callOptions) =>
        api.access.tokens.list.query(PAGE, callOptions),
      )
    ).tokens.flatMap(({ id, state }) => (state === 'active' ? [id] : [])),
  'join-tokens': async (client) =>
    (
      await client.request(ListJoinTokensOutputSchema, (api, callOptions) =>
        api.joinTokens.list.query(PAGE, callOptions),
      )
    ).tokens.flatMap(({ id, state }) => (state === 'active' ? [id] : [])),
  jobs: async (client) =>
    (await client.request(ListJobsOutputSchema, (api, callOptions) => api.jobs.list.query(PAGE, callOptions))).jobs.map(
      ({ id }) => id,
    ),
  queues: async (client) =>
    (
      await client.request(ListQueuesOutputSchema, (api, callOptions) => api.jobs.queues.query(undefined, callOptions))
    ).queues.map(({ name }) => name),
  schedules: async (client) =>
    (
      await client.request(ListSchedulesOutputSchema, (api, callOptions) => api.schedules.list.query(PAGE, callOptions))
    ).schedules.map(({ name }) => name),
  snapshots: async (client) =>
    (
      await client.request(ListSnapshotsOutputSchema, (api, callOptions) => api.backups.list.query(PAGE, callOptions))
    ).snapshots.map(({ name }) => name),
};
