/** Applies manifests through the REST API of a replica, for integration tests. */

import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import {
  ExportManifestOutputSchema,
  ManifestPlanSchema,
  type ManifestRound,
  ManifestRoundSchema,
} from '@quorate/core/api/manifests';
import { API_VERSION } from '@quorate/core/api/resources';
import { expect, vi } from 'vitest';
import * as z from 'zod';
import { POLL_OPTIONS, toCreateInput } from './api-helpers';
import type { LocalReplica } from './local-replica';

/** Builds a document. `metadata` can be just the name. */
export const toDocument = (kind: ManifestKind, metadata: string | object, spec: object = {}) => ({
  apiVersion: API_VERSION,
  kind,
  ...toCreateInput(metadata, spec),
});

/** Creates an API token from the input `token`, and returns a client that uses it. */
export const createManifestClient = async (replica: LocalReplica, token: object) => {
  const { plaintext } = z
    .object({ plaintext: z.string() })
    .parse(await replica.call('mutation', 'access.tokens.create', token));
  const post = async (action: string, input: object): Promise<unknown> => {
    const response = await fetch(`http://${replica.address}:8080/v1/manifests/${action}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${plaintext}`, 'content-type': 'application/json' },
      body: JSON.stringify(input),
    });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  };
  const runRound = async (documents: readonly unknown[], options: object = {}) =>
    ManifestRoundSchema.parse(await post('apply', { documents, ...options }));
  /** Runs rounds until none is left. Returns the last round, with the changed resources of the first. */
  const tryApply = async (documents: readonly unknown[], options: object = {}) => {
    let round: ManifestRound = await runRound(documents, options);
    const changed = round.resources.filter(({ action }) => action !== 'none');
    const isPending = () => round.state === 'waiting' || round.state === 'running';
    await vi.waitUntil(async () => {
      if (isPending()) round = await runRound(documents, { ...options, submitted: round.submitted });
      return !isPending();
    }, POLL_OPTIONS);
    return { ...round, actions: changed.map(({ action, kind, name }) => `${action} ${kind} ${name}`) };
  };
  return {
    runRound,
    tryApply,
    plan: async (documents: readonly unknown[], options: object = {}) =>
      ManifestPlanSchema.parse(await post('plan', { documents, ...options })),
    export: async (input: object) => ExportManifestOutputSchema.parse(await post('export', input)).documents,
    /** Asserts that the apply succeeds, and returns its actions, such as "create VM web". */
    apply: async (documents: readonly unknown[], options: object = {}) => {
      const { problems, state, actions } = await tryApply(documents, options);
      expect({ problems, state }).toEqual({ problems: [], state: 'done' });
      return actions;
    },
    /** Asserts that the manifest is rejected, and returns its problems, such as "0 spec.image NOT_FOUND". */
    listProblems: async (documents: readonly unknown[], options: object = {}) => {
      const { problems, state } = await runRound(documents, options);
      expect(state).toBe('rejected');
      return problems.map(({ document, path, code }) => `${document} ${path.join('.')} ${code}`);
    },
  };
};
export type ManifestClient = Awaited<ReturnType<typeof createManifestClient>>;
