/** The operation `host.replace`. Every step determines what is still missing. See DESIGN.md. */

import { HOST_REPLACEMENT_STATES } from '@quorate/core/api/host-replacements';
import { isTaskOpen } from '@quorate/core/api/tasks';
import { advice, step, stepsOf } from '@quorate/core/steps/advice';
import { pluralize } from '@quorate/core/text/format';
import {
  actAs,
  type Operation,
  type OperationDefinition,
  type Outcome,
  type StepContext,
} from '../../../platform/operations/definition';
import { formatNames } from '../../storage/pools/deps';
import { type Replacement, type ReplacementDeps, ReplacementSchema } from './deps';
import { hasJoined, removeOldHost, revokeInvitations } from './old-host';

type ReplacementStep = (
  deps: ReplacementDeps,
  operation: Operation<Replacement>,
  context: StepContext<Replacement>,
) => Promise<Outcome<Replacement>>;

const STEP_TIMEOUT_MS = 10 * 60_000;

export const defineReplacement = (deps: ReplacementDeps): OperationDefinition<Replacement> => ({
  kind: 'host.replace',
  group: 'replacement',
  access: { role: 'admin', scope: 'cluster', requiresUnscopedToken: true },
  schema: ReplacementSchema,
  steps: {
    remove: {
      title: 'removing the old host',
      timeoutMs: STEP_TIMEOUT_MS,
      run: (operation, { signal }) => removeOldHost(deps, operation, signal).then(() => ({ kind: 'next' })),
    },
    // Only the request `finish` leaves this step.
    join: {
      title: 'waiting for the new host',
      run: async ({ data }, { signal }) => {
        if (!(await hasJoined(deps, data, signal))) return { kind: 'pause', detail: 'the new host has not joined yet' };
        const joined = advice`the new host has joined. Finish the replacement with ${step('finish-host-replacement', data.name)}`;
        return { kind: 'pause', detail: String(joined), ...stepsOf(joined) };
      },
    },
    network: { title: 'taking over the network configuration', run: waitForNetwork.bind(null, deps) },
    pools: { title: 'connecting the storage pools', timeoutMs: STEP_TIMEOUT_MS, run: connectPools.bind(null, deps) },
    restore: { title: 'restoring the VMs', timeoutMs: STEP_TIMEOUT_MS, run: restoreLostVms.bind(null, deps) },
    revoke: {
      title: 'revoking the invitation',
      run: ({ data, startedBy }, { signal }) =>
        revokeInvitations(deps, { name: data.name }, actAs(startedBy, signal)).then(() => ({ kind: 'finish' })),
    },
  },
  undo: { step: 'revoke' },
  onFailure: 'stop',
  follow: (open) => {
    const getReason = ({ failure, detail, step }: Operation<Replacement>): string =>
      failure?.message ?? detail ?? HOST_REPLACEMENT_STATES[step === 'remove' ? 'removing' : 'finishing'];
    deps.publishProblems({
      HOST_REPLACEMENT_UNFINISHED: open.map((operation) => ({
        host: operation.data.name,
        reason: getReason(operation),
      })),
    });
  },
  toEvent: (before, { state, step, startedBy, data }) => {
    const subject = data.name;
    if (before === null && step === 'remove')
      return {
        type: 'host.replacement-started',
        subject,
        detail: `Started by ${startedBy}, who confirmed that the host is off`,
      };
    if (state === 'canceled')
      return { type: 'host.replacement-canceled', subject, detail: 'The invitation was revoked' };
    return state === 'succeeded' ? { type: 'host.replaced', subject, detail: `Finished by ${data.setUp?.by}` } : null;
  },
});

const waitForNetwork: ReplacementStep = async ({ networks }, { data }, { signal }) => {
  const id = data.setUp?.networkTaskId ?? null;
  const change = id === null ? null : await networks.find(id, signal);
  if (change !== null && isTaskOpen(change)) return { kind: 'wait', detail: change.detail ?? '' };
  if (id === null || change?.state === 'succeeded') return { kind: 'next', changes: { network: undefined } };
  const hint = advice`Fix the cause, and run ${step('finish-host-replacement', data.name)} again.`;
  return {
    kind: 'fail',
    code: 'HOST_REPLACEMENT_INCOMPLETE',
    message: change?.failure?.message ?? 'the network change was canceled',
    hint: String(hint),
    ...stepsOf(hint),
  };
};

const connectPools: ReplacementStep = async (deps, { id, attempt, startedBy, data }, { signal }) => {
  const { name, isNode, hadBackups, isInService } = data;
  const by = data.setUp?.by ?? startedBy;
  const notes = [...(await deps.storageGuards.listReplacementWarnings(name, signal))];
  if (isNode) notes.push(...(await deps.nodeReplacement.reattachPools(name, signal)));
  if (isNode && hadBackups)
    notes.push(...(await deps.nodeReplacement.scanBackups({ by, key: `${id}-${attempt}` }, signal)));
  if (isNode && !isInService) await deps.nodes.uncordon(name, actAs(by, signal));
  return { kind: 'next', notes, changes: { isInService: true } };
};

const restoreLostVms: ReplacementStep = async (
  { nodeReplacement },
  { data: { name, isNode, setUp } },
  { signal, save },
) => {
  if (!isNode || !setUp?.restoreVms) return { kind: 'next' };
  // The previous leader may have started restores.
  if (await nodeReplacement.isRestoring(name, signal))
    return { kind: 'wait', detail: 'waiting for the restores in progress', hasProgressed: true };
  const notes: string[] = [];
  const request = { ...setUp, name, warn: (message: string) => void notes.push(message) };
  const { failures, restoredVms } = await nodeReplacement.restoreVms(request, {
    signal,
    report: (detail) => save(detail, { hasProgressed: true }),
  });
  notes.push(
    `Restored ${pluralize(restoredVms, 'VM')}.`,
    ...failures.map((failure) => `Failed to restore VM ${failure}.`),
  );
  if (failures.length === 0) return { kind: 'next', notes };
  const hint = advice`Fix the causes, and run ${step('finish-host-replacement', name)} again.`;
  return {
    kind: 'fail',
    code: 'HOST_REPLACEMENT_INCOMPLETE',
    message: `restored ${pluralize(restoredVms, 'VM')}, but failed to restore ${formatNames(failures)}`,
    hint: String(hint),
    ...stepsOf(hint),
    notes,
  };
};
