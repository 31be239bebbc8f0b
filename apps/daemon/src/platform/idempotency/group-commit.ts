/** Runs a mutation whose service commits it together with other mutations. See "Group commits" in DESIGN.md. */
import { toAppError } from '@quorate/core/errors/app-error';
import type { KeyValue } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import type { GroupMember, Outcome } from '../store/group-member';
import {
  createSeed,
  decryptOutcome,
  type IdempotencyDeps,
  type IdentifiedMutation,
  isServerFailure,
  type Mutation,
  type MutationHandler,
  mismatchError,
  NONCE_BYTES,
  toAuditRecord,
  toStoredResponse,
} from './mutation';
import { notActiveError } from './not-active';

type GroupedMutation = IdentifiedMutation & { readonly describe: NonNullable<Mutation['describeInGroup']> };

/** Passes a `GroupMember` to the mutation, and returns its outcome. Throws if etcd grants no lease for the response. */
export const runInGroup = async (
  deps: IdempotencyDeps,
  request: GroupedMutation,
  run: MutationHandler,
): Promise<Outcome> => {
  const { id, digest, mutation, describe } = request;
  const { fence } = mutation;
  const startedAtMs = deps.clock.now();
  const slot = digest === null ? null : await deps.store.prepareResponse(id);
  let mayBeWritten = false;

  const findOutcome = (found: readonly (KeyValue | null)[]): Outcome | null => {
    try {
      if (fence !== undefined && found.at(-1)?.createRevision !== fence.equals) throw notActiveError(deps.replica);
      const earlier = slot === null ? null : deps.store.parseReads(found);
      // Only other procedures create a `running` record.
      if (earlier !== null && earlier.kind !== 'completed') throw mismatchError();
      return earlier && decryptOutcome(deps, id, { record: earlier.record, digest });
    } catch (error) {
      return { ok: false, error: toAppError(error) };
    }
  };
  const groupMember: GroupMember = {
    reads: [...(slot?.reads ?? []), ...(fence ? [fence.key] : [])],
    findOutcome,
    toTxn: (outcome, change) => {
      mayBeWritten = true;
      // A failed precondition is stored too. Otherwise, a delayed copy of the request could still be applied after the
      // caller has received the rejection.
      const isFinal = outcome.ok || !isServerFailure(outcome.error);
      const response = toStoredResponse(deps, { id, digest, startedAtMs, outcome, isFinal });
      const auditPut = deps.toPendingAuditPut(toAuditRecord(mutation, describe(outcome, change)));
      return {
        compares: [...(slot?.compares ?? []), ...(fence ? [fence] : [])],
        then: slot !== null && response !== null ? [auditPut, slot.toPut(response)] : [auditPut],
      };
    },
  };

  // The nonce is not stored, because a retry finds either the response or no change at all.
  const seed = createSeed(deps, request, randomHex(NONCE_BYTES));
  const { outcome } = await run({ idempotency: { seed, isRetry: false, groupMember } });
  deps.failpoint('mutation:ran');
  if (mayBeWritten) deps.onPendingAuditWritten();
  if (!outcome.ok && outcome.error.data.etcd !== undefined) slot?.onWriteFailed();
  return outcome;
};
