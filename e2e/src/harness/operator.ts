/**
 * Performs an operator's tasks on a test cluster (join, inspect, remove) through the CLI and the REST API. Every
 * response is validated against the API schemas.
 */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { type ClusterStatus, ClusterStatusSchema, type MemberList, MemberListSchema } from '@quorate/core/api/cluster';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import {
  type CreateJoinTokenOutput,
  CreateJoinTokenOutputSchema,
  type JoinToken,
  type ListJoinTokensOutput,
  ListJoinTokensOutputSchema,
} from '@quorate/core/api/join-tokens';
import type { QuorateEvent } from '@quorate/core/events/event';
import { readApiToken } from './administrator';
import { type HttpResponse, parseJsonBody } from './http';
import type { Replica, RunOptions } from './replica';
import { type CommandResult, expectSuccess } from './run-command';
import { waitFor } from './wait-for';

export type JoinTokenOptions = { readonly name?: string; readonly ttl?: string; readonly maxUses?: number };

export type JoinOptions = RunOptions & {
  /** The replica to join through. Defaults to the first replica. */
  readonly via?: Replica;
  /** The join token to use. By default, a new token is created on `via`. */
  readonly joinToken?: CreateJoinTokenOutput;
  /** An invitation string, which replaces the address, token and fingerprint arguments. */
  readonly invitation?: string;
  readonly cpUrl?: string;
  readonly fingerprint?: string;
  readonly name?: string;
  /** Retries an earlier command, leaving the token file as that command left it. */
  readonly isRetry?: boolean;
  /**
   * Lets the command restart the running daemon. Otherwise the command only prepares the join, and the caller starts
   * the daemon.
   */
  readonly restart?: boolean;
  readonly extraArgs?: readonly string[];
};

type AddReplicaOptions = { readonly via?: Replica; readonly timeoutMs?: number };

export type Operator = {
  /** Returns an API token with the admin role. */
  readonly adminToken: () => string;
  readonly createJoinToken: (via: Replica, options?: JoinTokenOptions) => Promise<CreateJoinTokenOutput>;
  /** Runs `quorated join` for the new replica, with `--no-restart` unless `restart` is set. */
  readonly join: (joiner: Replica, options?: JoinOptions) => Promise<CommandResult>;
  /**
   * Adds a replica: creates a token, runs the join command, starts the daemon and waits until the replica is a voter.
   */
  readonly addReplica: (joiner: Replica, options?: AddReplicaOptions) => Promise<void>;
  /** Adds several replicas concurrently. The cluster decides the order in which they are admitted. */
  readonly addReplicas: (joiners: readonly Replica[], options?: AddReplicaOptions) => Promise<void>;
  readonly status: (via: Replica) => Promise<ClusterStatus>;
  readonly members: (via: Replica) => Promise<MemberList>;
  readonly tokens: (via: Replica) => Promise<readonly JoinToken[]>;
  /** Returns the latest 200 events, newest first, optionally only for one subject. */
  readonly events: (via: Replica, subject?: string) => Promise<readonly QuorateEvent[]>;
  /** Waits until `via` lists exactly these replicas as ready voters, and no other member. */
  readonly waitVoters: (via: Replica, names: readonly string[], timeoutMs?: number) => Promise<MemberList>;
  /** Waits until one of the replicas reports that it is the leader, and returns that replica. */
  readonly leader: (among: readonly Replica[]) => Promise<Replica>;
  /** Force-removes a member by name or ID. */
  readonly remove: (via: Replica, name: string) => Promise<void>;
};

/** Creates the operator for a cluster. `firstReplica` holds the administrator's credentials. */
export const createOperator = (firstReplica: Replica): Operator => {
  const adminToken = () => readApiToken(firstReplica);
  const createJoinToken: Operator['createJoinToken'] = async (via, options = {}) => {
    const response = await via.call({
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      token: adminToken(),
      body: { kind: 'cluster', ...options },
    });
    return CreateJoinTokenOutputSchema.parse(expectStatus(`creating a join token on ${via.name}`, response, 201));
  };
  const get = async (via: Replica, urlPath: string) =>
    expectStatus(`GET ${urlPath} on ${via.name}`, await via.call({ path: urlPath, token: adminToken() }), 200);
  const members = async (via: Replica) => MemberListSchema.parse(await get(via, '/v1/cluster/members'));
  const waitVoters: Operator['waitVoters'] = (via, names, timeoutMs = 20_000) =>
    waitFor(async () => assertVoters(await members(via), names), {
      timeoutMs,
      description: `${via.name} to list the voters ${names.join(', ')} and no learner`,
    });
  const join: Operator['join'] = async (joiner, options = {}) => {
    joiner.ensureConfig();
    const credentials =
      options.invitation === undefined ? await buildCredentialArgs(joiner, options) : ['--invite', options.invitation];
    const args = ['join', '--config', joiner.configFile, '--name', options.name ?? joiner.name, ...credentials];
    if (!options.restart) args.push('--no-restart');
    return joiner.quorated([...args, ...(options.extraArgs ?? [])], options);
  };
  const buildCredentialArgs = async (joiner: Replica, options: JoinOptions): Promise<readonly string[]> => {
    const via = options.via ?? firstReplica;
    const joinToken = options.joinToken ?? (await createJoinToken(via));
    const tokenFile = path.join(joiner.dir, 'join-token');
    if (!options.isRetry) writeFileSync(tokenFile, `${joinToken.plaintext}\n`, { mode: 0o600 });
    return [
      '--cp-url',
      options.cpUrl ?? via.replicaUrl,
      '--token-path',
      tokenFile,
      '--ca-fingerprint',
      options.fingerprint ?? joinToken.caFingerprint,
    ];
  };
  const addReplicas: Operator['addReplicas'] = async (
    joiners,
    { via = firstReplica, timeoutMs = 30_000 * joiners.length } = {},
  ) => {
    const names = [...(await members(via)).members, ...joiners].map(({ name }) => name);
    await Promise.all(
      joiners.map(async (joiner) => {
        expectSuccess(`quorated join on ${joiner.name}`, await join(joiner, { via }));
        joiner.start();
        await joiner.waitReady({ timeoutMs });
      }),
    );
    await waitVoters(via, names, timeoutMs);
  };
  return {
    adminToken,
    createJoinToken,
    join,
    addReplica: (joiner, options) => addReplicas([joiner], options),
    addReplicas,
    status: async (via) => ClusterStatusSchema.parse(await get(via, '/v1/cluster')),
    members,
    tokens: async (via) => {
      const all: JoinToken[] = [];
      for (let cursor: string | null = ''; cursor !== null;) {
        const urlPath = `/v1/nodes/join-tokens?limit=200${cursor === '' ? '' : `&cursor=${encodeURIComponent(cursor)}`}`;
        const page: ListJoinTokensOutput = ListJoinTokensOutputSchema.parse(await get(via, urlPath));
        all.push(...page.tokens);
        cursor = page.nextCursor;
      }
      return all;
    },
    events: async (via, subject) =>
      ListEventsOutputSchema.parse(
        await get(via, `/v1/events?limit=200${subject === undefined ? '' : `&subject=${encodeURIComponent(subject)}`}`),
      ).events,
    waitVoters,
    leader: (among) =>
      waitFor(() => findLeader(among), { timeoutMs: 15_000, description: 'a replica to become the leader' }),
    remove: async (via, name) => {
      const target = (await members(via)).members.find((member) => member.name === name || member.id === name);
      if (!target) throw new Error(`${via.name} lists no member ${name}`);
      const response = await via.call({
        method: 'DELETE',
        path: `/v1/cluster/members/${target.id}?force=true`,
        token: adminToken(),
        timeoutMs: 60_000,
      });
      expectStatus(`removing ${name} on ${via.name}`, response, 200);
    },
  };
};

const assertVoters = (list: MemberList, names: readonly string[]): MemberList => {
  const voters = list.members
    .filter((member) => member.role === 'voter' && member.phase === 'ready')
    .map((member) => member.name);
  if (voters.length === list.members.length && [...voters].sort().join() === [...names].sort().join()) return list;
  throw new Error(
    `the members are ${list.members.map((member) => `${member.name || member.id} (${member.role}, ${member.phase})`).join(', ')}`,
  );
};

const findLeader = async (among: readonly Replica[]): Promise<Replica | undefined> => {
  const responses = await Promise.all(
    among.map((replica) => replica.call({ path: '/api/leader-check', timeoutMs: 1_500 }).catch(() => null)),
  );
  return among[responses.findIndex((response) => response?.status === 200)];
};

/**
 * Returns the JSON body of a response.
 * @throws Error if the response has a different status code.
 */
export const expectStatus = (description: string, response: HttpResponse, status: number): unknown => {
  if (response.status !== status)
    throw new Error(
      `${description} returned status ${response.status} instead of ${status}: ${response.text.slice(0, 500)}`,
    );
  return parseJsonBody(response);
};
