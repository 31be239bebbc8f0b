/**
 * An operation of the drill `random-operations` plans a request that is valid in the model, together with the model
 * that results if the request succeeds.
 */
import { isBystander, type Model, type ModelVm } from './model';
import type { Api, ApiRequest } from './testbed';

/** Returns a random item of a list that is not empty. */
export type Picker = <Item>(items: readonly Item[]) => Item;
/** `subject` is the existing VM that the request names. */
export type Plan = { readonly request: ApiRequest; readonly after: Model; readonly subject?: ModelVm };
/** `number` counts the operations of the run. */
export type Context = { readonly api: Api; readonly model: Model; readonly pick: Picker; readonly number: number };
export type Operation = {
  readonly kind: string;
  /** How often the operation is drawn, relative to the others. */
  readonly weight: number;
  /** True if the request starts a job, which can be canceled. */
  readonly hasJob: boolean;
  /** Returns null if the operation is not possible in the model. */
  readonly plan: (context: Context) => Plan | null;
};

/** Returns the VMs that operations may change. */
export const listSubjects = ({ vms }: Model): ModelVm[] => vms.filter((vm) => !isBystander(vm));

/** Returns the subject of a plan, and the new versions of the VMs that the plan changes or creates. */
export const listTouched = (before: Model, { subject, after }: Plan): ModelVm[] => [
  ...(subject === undefined ? [] : [subject]),
  ...after.vms.filter((vm) => !before.vms.includes(vm)),
];

/** Plans an operation on a random VM that `accepts` selects. */
export const onVm =
  (accepts: (vm: ModelVm, model: Model) => boolean, plan: (vm: ModelVm, context: Context) => Plan): Operation['plan'] =>
  (context) => {
    const candidates = listSubjects(context.model).filter((vm) => accepts(vm, context.model));
    if (candidates.length === 0) return null;
    const subject = context.pick(candidates);
    return { ...plan(subject, context), subject };
  };
