/** The API client of the drill `noisy-project`. It never waits for a budget, and records those that it exceeds. */
import { randomUUID } from 'node:crypto';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { BUDGET_NAMES, type BudgetName, getBudget } from '@quorate/core/projects/budgets';
import { PROJECT_HEADER } from '@quorate/core/resources/names';
import { expect } from 'vitest';
import type { Cluster } from '../harness/cluster';
import type { HttpResponse } from '../harness/http';
import type { Replica } from '../harness/replica';
import { waitFor } from '../harness/wait-for';

/** Who sends a request to which replica, and in which project names are resolved. */
export type Caller = { readonly replica: Replica; readonly token: string; readonly project: string };
export type Reply = Pick<HttpResponse, 'status' | 'text'>;

export const NOISY = 'noisy';
export const SHARED_POOL = 'shared';
export const FIRST_PORT = 22_000;
export const PORT_FORWARDS = 500;
/** The default budgets of a project. */
export const LIMITS = Object.fromEntries(
  BUDGET_NAMES.map((budget) => [budget, getBudget({ name: NOISY, spec: { budgets: {} } }, budget)]),
) as Record<BudgetName, number>;

/** One user gets half of a budget, so it takes three users to exceed the budget of the project. */
export const DEVELOPERS = 3;
const TIMEOUT_MS = 150_000;
const MAX_REPETITIONS = 2_000;

export const range = (length: number): number[] => Array.from({ length }, (_, index) => index);

/** Calls a mutation. Retries with the same idempotency key while the replica fails or does not respond. */
export const send = ({ replica, token, project }: Caller, procedure: string, body: object): Promise<Reply> => {
  const headers = { [PROJECT_HEADER]: project, 'idempotency-key': randomUUID() };
  const attempt = async () => {
    const path = `/trpc/${procedure}`;
    const response = await replica.call({ method: 'POST', path, token, body, headers, timeoutMs: TIMEOUT_MS });
    if (response.status > 500) throw new Error(response.text);
    return response;
  };
  return waitFor(attempt, { timeoutMs: TIMEOUT_MS, everyMs: 500, description: `a response to ${procedure}` });
};

/** Like `send`, but returns the procedure's output, and throws if the call fails. */
export const mutate = async (caller: Caller, procedure: string, body: object): Promise<unknown> => {
  const response = await send(caller, procedure, body);
  if (response.status !== 200) throw new Error(`${procedure} failed: ${response.text.slice(0, 1_000)}`);
  return (JSON.parse(response.text) as { result: { data: unknown } }).result.data;
};

/** Repeats a request until it fails, and returns that response. */
export const repeatUntilRejected = async (request: (index: number) => Promise<Reply>): Promise<Reply> => {
  for (const index of range(MAX_REPETITIONS)) {
    const response = await request(index);
    if (response.status !== 200) return response;
  }
  throw new Error(`none of ${MAX_REPETITIONS} requests was rejected`);
};

/** Returns a caller with a new API token, which counts as a separate user. */
export const createDeveloper = async (replica: Replica, project: string): Promise<Caller> => {
  const input = {
    name: `developer ${randomUUID().slice(0, 8)}`,
    role: 'member',
    projectRoles: { [project]: 'developer' },
  };
  const { plaintext } = CreateApiTokenOutputSchema.parse(await replica.mutate('access.tokens.create', input));
  return { replica, token: plaintext, project };
};

/**
 * Creates the project with its default budgets, except for `changeBytes`. With that default, it would take
 * several hours to use up the other budgets, so the drill restores it afterward.
 */
export const createNoisyProject = async (cluster: Cluster) => {
  const replica = cluster.replica(0);
  const publishedPorts = `${FIRST_PORT}-${FIRST_PORT + PORT_FORWARDS}`;
  const spec = { publishedPorts, pools: ['local', SHARED_POOL], budgets: { changeBytes: '1GiB' } };
  await replica.mutate('projects.create', { metadata: { name: NOISY }, spec });
  const developers = await Promise.all(range(DEVELOPERS).map(() => createDeveloper(replica, NOISY)));
  const exceeded = new Set<BudgetName>();
  const admin: Caller = { replica, token: cluster.adminToken(), project: NOISY };
  return {
    admin,
    replicas: cluster.replicas,
    exceeded,
    /** Returns one of the developers, as a caller of a replica. */
    developer: (index = 0, target = replica): Caller => ({
      ...(developers[index % DEVELOPERS] as Caller),
      replica: target,
    }),
    /** Expects an error that names a budget and the command that raises it. */
    expectExceeded: async (budget: BudgetName, response: Promise<Reply> | Reply): Promise<void> => {
      const { text } = await response;
      expect(text).toContain(`(${budget}): `);
      expect(text).toContain(`quorate project set ${NOISY} --budget ${budget}=LIMIT`);
      exceeded.add(budget);
    },
  };
};
export type NoisyProject = Awaited<ReturnType<typeof createNoisyProject>>;
