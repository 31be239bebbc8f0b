/**
 * Implements the hidden command `quorate __complete KIND`, which completion scripts run to get resource names from the
 * cluster. If the lookup fails or is slow, the command prints nothing, not even an error.
 */
import { ListApiTokensOutputSchema, ListSessionsOutputSchema, ListUsersOutputSchema } from '@quorate/core/api/access';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { ListImagesOutputSchema } from '@quorate/core/api/images';
import { ListJobsOutputSchema, ListQueuesOutputSchema } from '@quorate/core/api/jobs';
import { ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { ListNetworksOutputSchema } from '@quorate/core/api/networks';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { ListPoolsOutputSchema } from '@quorate/core/api/pools';
import { ListProjectsOutputSchema } from '@quorate/core/api/projects';
import { ListSchedulesOutputSchema } from '@quorate/core/api/schedules';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import type { QuorateClient } from '../client';
import { createSession, type SessionDeps } from '../session';
import { CANDIDATE_KINDS, type CandidateKind } from './tree';

/** The timeout is short because the user is waiting after pressing Tab. */
const TIMEOUT_MS = 1_000;
const PAGE = { limit: 200 };

/** Prints one candidate per line. `args` has the form `__complete KIND [--context NAME] [--project NAME]`. */
export const printCandidates = async (args: readonly string[], deps: SessionDeps): Promise<void> => {
  const [, kind] = args;
  const getOption = (flag: string) => (args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined);
  if (!isKind(kind)) return;
  const signal = AbortSignal.any([deps.signal, AbortSignal.timeout(TIMEOUT_MS)]);
  const session = createSession(
    { ...deps, signal },
    { context: getOption('--context'), project: getOption('--project'), allProjects: kind === 'projects' },
  );
  try {
    const candidates =
      kind === 'contexts'
        ? Object.keys((await session.contexts.read()).contexts)
        : await LISTERS[kind](await session.connect());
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

const LISTERS: Readonly<Record<Exclude<CandidateKind, 'contexts'>, (client: QuorateClient) => Promise<string[]>>> = {
  projects: async (client) =>
    (
      await client.request(ListProjectsOutputSchema, (api, callOptions) => api.projects.list.query({}, callOptions))
    ).projects.map(({ name }) => name),
  vms: async (client) =>
    (await client.request(ListVmsOutputSchema, (api, callOptions) => api.vms.list.query(PAGE, callOptions))).vms.map(
      ({ name }) => name,
    ),
  nodes: async (client) =>
    (
      await client.request(ListNodesOutputSchema, (api, callOptions) => api.nodes.list.query({}, callOptions))
    ).nodes.map(({ name }) => name),
  pools: async (client) =>
    (
      await client.request(ListPoolsOutputSchema, (api, callOptions) => api.pools.list.query(undefined, callOptions))
    ).pools.map(({ name }) => name),
  images: async (client) =>
    (
      await client.request(ListImagesOutputSchema, (api, callOptions) => api.images.list.query(undefined, callOptions))
    ).images.map(({ name }) => name),
  networks: async (client) =>
    (
      await client.request(ListNetworksOutputSchema, (api, callOptions) =>
        api.networks.list.query(undefined, callOptions),
      )
    ).networks.map(({ name }) => name),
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

const isKind = (word: string | undefined): word is CandidateKind => CANDIDATE_KINDS.some((kind) => kind === word);
