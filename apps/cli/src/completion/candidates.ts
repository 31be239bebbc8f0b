/** What the shell offers for names that only the cluster knows. Hidden: `quorate __complete members`. Quick or silent; never an error on the terminal. */
import { ListApiTokensOutputSchema, ListSessionsOutputSchema, ListUsersOutputSchema } from '@quorate/core/api/access';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { ListImagesOutputSchema } from '@quorate/core/api/images';
import { ListJobsOutputSchema, ListQueuesOutputSchema } from '@quorate/core/api/jobs';
import { ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { ListNetworksOutputSchema } from '@quorate/core/api/networks';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { ListPoolsOutputSchema } from '@quorate/core/api/pools';
import { ListSchedulesOutputSchema } from '@quorate/core/api/schedules';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import type { QuorateClient } from '../client';
import { createSession, type SessionDeps } from '../session';
import { CANDIDATE_KINDS, type CandidateKind } from './tree';

export const COMPLETE_COMMAND = '__complete';
/** A person waits with a finger on the key. */
const LIMIT_MS = 1_000;
const PAGE = { limit: 200 };

/** Prints one word per line, for `__complete KIND [--context NAME]`. */
export const printCandidates = async (args: readonly string[], deps: SessionDeps): Promise<void> => {
  const [, kind, flag, context] = args;
  if (!isKind(kind)) return;
  const signal = AbortSignal.any([deps.signal, AbortSignal.timeout(LIMIT_MS)]);
  const session = createSession({ ...deps, signal }, flag === '--context' && context !== undefined ? { context } : {});
  try {
    const words =
      kind === 'contexts'
        ? Object.keys((await session.contexts.read()).contexts)
        : await FINDERS[kind](await session.connect());
    // A word of the shell: nothing that could be more than one, or something else.
    deps.terminal.out(
      words
        .filter((word) => /^[\w.@:+-]+$/.test(word))
        .map((word) => `${word}\n`)
        .join(''),
    );
  } catch {
    // Then there is nothing to offer.
  }
};

const FINDERS: Readonly<Record<Exclude<CandidateKind, 'contexts'>, (client: QuorateClient) => Promise<string[]>>> = {
  vms: async (client) =>
    (await client.ask(ListVmsOutputSchema, (api, at) => api.vms.list.query(PAGE, at))).vms.map(({ name }) => name),
  nodes: async (client) =>
    (await client.ask(ListNodesOutputSchema, (api, at) => api.nodes.list.query({}, at))).nodes.map(({ name }) => name),
  pools: async (client) =>
    (await client.ask(ListPoolsOutputSchema, (api, at) => api.pools.list.query(undefined, at))).pools.map(
      ({ name }) => name,
    ),
  images: async (client) =>
    (await client.ask(ListImagesOutputSchema, (api, at) => api.images.list.query(undefined, at))).images.map(
      ({ name }) => name,
    ),
  networks: async (client) =>
    (await client.ask(ListNetworksOutputSchema, (api, at) => api.networks.list.query(undefined, at))).networks.map(
      ({ name }) => name,
    ),
  members: async (client) => (await client.members()).members.map(({ name, id }) => (name === '' ? id : name)),
  users: async (client) =>
    (await client.ask(ListUsersOutputSchema, (api, at) => api.access.users.list.query(PAGE, at))).users.map(
      ({ userName }) => userName,
    ),
  sessions: async (client) =>
    (
      await client.ask(ListSessionsOutputSchema, (api, at) =>
        api.access.sessions.list.query({ ...PAGE, all: true }, at),
      )
    ).sessions.map(({ id }) => id),
  tokens: async (client) =>
    (await client.ask(ListApiTokensOutputSchema, (api, at) => api.access.tokens.list.query(PAGE, at))).tokens.flatMap(
      ({ id, state }) => (state === 'active' ? [id] : []),
    ),
  'join-tokens': async (client) =>
    (await client.ask(ListJoinTokensOutputSchema, (api, at) => api.joinTokens.list.query(PAGE, at))).tokens.flatMap(
      ({ id, state }) => (state === 'active' ? [id] : []),
    ),
  jobs: async (client) =>
    (await client.ask(ListJobsOutputSchema, (api, at) => api.jobs.list.query(PAGE, at))).jobs.map(({ id }) => id),
  queues: async (client) =>
    (await client.ask(ListQueuesOutputSchema, (api, at) => api.jobs.queues.query(undefined, at))).queues.map(
      ({ name }) => name,
    ),
  schedules: async (client) =>
    (await client.ask(ListSchedulesOutputSchema, (api, at) => api.schedules.list.query(PAGE, at))).schedules.map(
      ({ name }) => name,
    ),
  snapshots: async (client) =>
    (await client.ask(ListSnapshotsOutputSchema, (api, at) => api.backups.list.query(PAGE, at))).snapshots.map(
      ({ name }) => name,
    ),
};

const isKind = (word: string | undefined): word is CandidateKind => CANDIDATE_KINDS.some((kind) => kind === word);
