/** The operation `host.fence`, which power-cycles a hung host. Every path ends with powering it on. See DESIGN.md. */
import { toAppError } from '@quorate/core/errors/app-error';
import { FENCING_KIND, type FencingView, findFencingBlocker } from '@quorate/core/hosts/fencing';
import { isWithin } from '@quorate/core/incidents/record';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import type { OperationDefinition, Outcome, Step } from '../../../platform/operations/definition';
import type { VmRecord } from '../../resources/definitions/vm';
import { needsClaim } from '../../vms/ha/unclaimed-vms';
import type { Bmcs } from '../bmc/bmcs';

// @stored operations/host.fence
export const FencingSchema = z.object({
  name: z.string(),
  /** True once a status query has shown that the host is off. */
  wasOff: z.boolean(),
  /** The error of the command to power off, or null. */
  problem: z.string().nullable(),
});
export type Fencing = z.infer<typeof FencingSchema>;

export type CycleDeps = {
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly bmcs: Pick<Bmcs, 'setPower'>;
  /** Returns what is known about the host, without the given operation. Null if it has no verified BMC. */
  readonly observe: (name: string, operationId: string, signal: AbortSignal) => Promise<FencingView | null>;
  /** Queries the BMC. If the host is off, this releases its HA VMs and returns true. */
  readonly confirmIfOff: (name: string, signal: AbortSignal) => Promise<boolean>;
  readonly listVms: (name: string, signal: AbortSignal) => Promise<readonly VmRecord[]>;
};
type Run = Step<Fencing>['run'];

/** After this time the host is powered on anyway. That is safe, because only a claim lets an HA VM run. */
const TAKEOVER_MS = 300_000;
/** A BMC can carry out a command after its agent has given up. Nothing would then power the host on. */
const LATE_OFF_MS = 60_000;
const RETRY_MS = 10_000;

export const defineFencing = (deps: CycleDeps): OperationDefinition<Fencing> => {
  const toRun =
    (create: (deps: CycleDeps) => Run): Run =>
    (operation, context) =>
      // Each attempt starts a program, so a BMC that fails immediately must not be asked every second.
      create(deps)(operation, context).catch(async (error: unknown) => {
        await deps.clock.sleep(RETRY_MS, context.signal);
        throw error;
      });
  return {
    kind: FENCING_KIND,
    group: 'replacement',
    access: { role: 'admin', scope: 'cluster' },
    schema: FencingSchema,
    steps: {
      'power-off': { title: 'powering off', cancel: 'never', run: toRun(powerOff) },
      'take-over': { title: 'waiting for the failover', cancel: 'never', run: toRun(takeOver) },
      'power-on': { title: 'powering on', run: toRun(powerOn) },
    },
    isFinalError: () => false,
    toEvent: (before, { data: { name: subject, wasOff }, state }) => {
      if (wasOff && !before?.data.wasOff) return { type: 'host.fenced', subject, detail: 'Silent for five minutes' };
      if (state === 'succeeded') return { type: 'host.fence-ended', subject, detail: 'The power cycle is complete' };
      return state === 'failed' ? { type: 'host.fence-failed', subject, detail: 'Its BMC did not power it off' } : null;
    },
  };
};

/** An earlier leader may have sent the command already, so this step never ends the operation. */
const powerOff =
  ({ bmcs, observe }: CycleDeps): Run =>
  async ({ id, data: { name } }, { save, signal }) => {
    const view = await observe(name, id, signal);
    const blocker = view === null ? 'the host or its BMC was removed' : findFencingBlocker(view);
    if (blocker !== null) return { kind: 'next', notes: [`Powering off was skipped, because ${blocker}.`] };
    // The write fails without a quorum, and if another leader has continued the operation.
    await save('waiting for the BMC');
    try {
      await bmcs.setPower(name, 'off', signal);
      return { kind: 'next' };
    } catch (error) {
      signal.throwIfAborted();
      return { kind: 'next', changes: { problem: toAppError(error).message } };
    }
  };

const takeOver =
  ({ clock, confirmIfOff, listVms }: CycleDeps): Run =>
  async ({ data: { name, wasOff, problem }, stepAtMs }, { signal }) => {
    if (!isWithin(TAKEOVER_MS, stepAtMs, clock.now()))
      return { kind: 'next', notes: ['The failover was not confirmed within five minutes.'] };
    if (!wasOff && !(await confirmIfOff(name, signal))) {
      if (problem === null || !isWithin(LATE_OFF_MS, stepAtMs, clock.now())) return { kind: 'next' };
      await clock.sleep(RETRY_MS, signal);
      return { kind: 'wait', detail: 'the host is still on' };
    }
    const changes = { wasOff: true };
    // A VM that fits on no other host needs this one.
    const waiting = (await listVms(name, signal)).find((vm) => needsClaim(vm) && !vm.isStranded);
    return waiting
      ? { kind: 'wait', detail: `${waiting.spec.name} has not moved`, changes }
      : { kind: 'next', changes };
  };

/** This step has no time limit, so the host is powered on whenever its BMC responds again. */
const powerOn =
  ({ bmcs, observe }: CycleDeps): Run =>
  async ({ id, data: { name, wasOff, problem } }, { signal }): Promise<Outcome<Fencing>> => {
    const view = await observe(name, id, signal);
    if (view === null) return { kind: 'finish', state: 'canceled', notes: ['The host or its BMC was removed.'] };
    if (view.operations.some(({ group, endedAtMs }) => group === 'shutdown' && endedAtMs === null))
      return { kind: 'pause', detail: 'waiting for the end of the cluster shutdown' };
    if (!view.nodes.some((node) => node.name === name && node.isAlive)) await bmcs.setPower(name, 'on', signal);
    if (wasOff) return { kind: 'finish' };
    return problem === null
      ? { kind: 'finish', state: 'canceled' }
      : { kind: 'fail', code: 'BMC_FAILED', message: problem };
  };
