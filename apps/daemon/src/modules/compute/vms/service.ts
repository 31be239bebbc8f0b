/**
 * Opens the room: virtual machines, their records and the jobs that change them. See DESIGN.md.
 *
 * Owns: where a machine is, and which job may change it. Never: says what state it is in; its node does.
 */

import { claimAsks } from '@quorate/core/compute/claims';
import { moveAsks } from '@quorate/core/compute/move-calls';
import { TASK_KINDS } from '@quorate/core/compute/task-kinds';
import { ComputeNameSchema } from '@quorate/core/compute/vm';
import { vmAsks } from '@quorate/core/compute/vm-calls';
import { z } from 'zod';
import { lazy, onceLoaded } from '@quorate/kit/lazy';
import { machinesKind } from '../vm-job';
import type { Neighbours, VmsHere } from './deps';

const READS = ['list', 'get', 'figures', 'consoleLog'] as const;
const CHANGES = [
  'create',
  'clone',
  'restore',
  'move',
  'edit',
  'start',
  'stop',
  'reboot',
  'reset',
  'pause',
  'resume',
  'grow',
  'snapshot',
  'revert',
  'deleteSnapshot',
  'remove',
] as const;

export const openVmsRoom = (here: VmsHere, neighbours: Neighbours) => {
  const { links } = neighbours;
  const parts = lazy(async () => (await import('./parts')).createParts(here, neighbours));
  const { drain, hear, judge, metricsText, runTask } = onceLoaded(parts, ['drain', 'hear', 'judge', 'metricsText', 'runTask']);
  const onLinked = (node: string): void => void parts().then(({ reconcile }) => reconcile(node));
  links.onLinked(onLinked);
  for (const node of links.linked()) onLinked(node);
  links.answer(vmAsks.happened, ({ status }, by) => hear({ status, ...by }));
  links.answer(moveAsks.verdict, (asked, by) => judge({ ...asked, ...by }));
  links.answer(claimAsks.hold, async (wish, by) => (await parts()).holdClaim(wish, by));
  links.answer(claimAsks.release, async (wish, by) => (await parts()).releaseClaim(wish, by));
  const task = { schema: z.looseObject({ name: ComputeNameSchema }) };
  return {
    kinds: TASK_KINDS.map((kind) => machinesKind({ ...task, kind, run: (payload, run) => runTask(kind, payload, run) })),
    drain,
    metricsText: async () => (links.linked().length === 0 ? '' : metricsText()),
    vms: onceLoaded(parts, [...READS, ...CHANGES]),
  };
};
export type VmsRoom = ReturnType<typeof openVmsRoom>;
