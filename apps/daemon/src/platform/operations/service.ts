/** The engine for long operations, as features and the API use it. See DESIGN.md. */

import { scopeAllows } from '@quorate/core/access/role';
import { isTaskOpen, type ResumeOperationInput, type StartOperationInput, type Task } from '@quorate/core/api/tasks';
import { AppError } from '@quorate/core/errors/app-error';
import { type JobCaller, requirePermission } from '@quorate/core/jobs/job-access';
import { advice, step } from '@quorate/core/steps/advice';
import { type Contender, excludes } from '@quorate/core/tasks/exclusion';
import type { ReadOptions } from '../store/records';
import { RETRY, retryOnConflict } from '../store/retry-on-conflict';
import type { AuditedMutationContext } from '../store/txn';
import { writeOperation } from './advance';
import { type CoordinatorDeps, startCoordinator } from './coordinator';
import {
  type Beginning,
  type Operation,
  type OperationData,
  type OperationDefinition,
  type Progress,
  toOperation,
} from './definition';
import {
  canCancel,
  canResume,
  describeOperation,
  getChangePermission,
  getOperationProject,
  mayChangeOperation,
} from './describe';
import { createObstacleError, type StartDeps, type StartRequest, startOperation } from './start';
import { createOperationStore, type OperationRecord } from './store';
import { enterStep, enterUndo, withProgress } from './transitions';

type OperationsContext = Omit<CoordinatorDeps & StartDeps, 'definitions' | 'findRestore' | 'store'>;
type Deps = CoordinatorDeps & StartDeps;
type Caller = AuditedMutationContext<JobCaller>;
type Edit = { readonly record: OperationRecord; readonly also?: Progress<OperationData>['also'] };

/** A change that a request makes to an open operation. With `step`, the operation continues there. */
type Update<Data> = Progress<Data> & { readonly step?: string | undefined };

/** The operations of one kind. Every function throws the errors of etcd. */
export type OperationKind<Data extends OperationData> = {
  /** See `startOperation`. */
  readonly start: (
    request: StartRequest,
    prepare: (id: string) => Promise<Beginning<Data>>,
  ) => Promise<Operation<Data>>;
  readonly listOpen: (read: ReadOptions) => Promise<Operation<Data>[]>;
  /** Lists the open and the recent operations, newest first. */
  readonly list: (signal: AbortSignal) => Promise<Operation<Data>[]>;
  /** Changes an open operation, unless `decide` returns null. Change the step only while it is paused or stopped. */
  readonly update: (
    id: string,
    decide: (operation: Operation<Data>) => Update<Data> | null,
    signal: AbortSignal,
  ) => Promise<Operation<Data>>;
  readonly toTask: (operation: Operation<Data>) => Task;
};

/** Creates the engine. No step runs until `start` is called. */
export const createOperations = (context: OperationsContext) => {
  const definitions = new Map<string, OperationDefinition>();
  let findRestore: StartDeps['findRestore'] = async () => null;
  let wake = (): void => undefined;
  const store = createOperationStore(context);
  const deps: Deps = { ...context, definitions, store, findRestore: (signal) => findRestore(signal) };
  return {
    /** The registered kinds. */
    definitions: deps.definitions,
    start: (): void => {
      wake = startCoordinator(deps);
    },
    /** Declares a kind of operation on this replica. */
    register: <Data extends OperationData>(definition: OperationDefinition<Data>): OperationKind<Data> => {
      definitions.set(definition.kind, definition);
      wake();
      return createKind(deps, definition);
    },
    /** Tells the engine how to find a pending cluster restore, which a higher module knows. */
    registerRestores: (find: StartDeps['findRestore']): void => {
      findRestore = find;
    },
    /** Returns the `OPERATION_IN_PROGRESS` error for an open operation that excludes `contender`, or null. */
    findConflict: async (contender: Contender, read: ReadOptions): Promise<AppError | null> => {
      const obstacle = (await store.listOpen(read)).find((other) => excludes(contender, other));
      return obstacle === undefined ? null : createObstacleError(obstacle);
    },
    /** Lists the open and the recent operations of all kinds, newest first. */
    listRecords: store.list,
    api: createApi(deps),
  };
};
export type Operations = ReturnType<typeof createOperations>;

/** Changes an open operation, unless `edit` returns null. Returns an ended one as it is. Throws `NOT_FOUND`. */
const modify = (
  deps: Deps,
  {
    definition,
    id,
    signal,
  }: { readonly definition: OperationDefinition; readonly id: string; readonly signal: AbortSignal },
  edit: (record: OperationRecord) => Promise<Edit | null> | Edit | null,
): Promise<OperationRecord> =>
  retryOnConflict({ signal }, async () => {
    const before = (await deps.store.readOpen({ signal })).current.find(({ value }) => value.id === id);
    if (before === undefined) return (await requireOperation(deps, id, signal)).record;
    const change = await edit(before.value);
    if (change === null) return before.value;
    const { record, also } = change;
    return (await writeOperation(deps, { definition, before, record, also: [also] }, signal)) ? record : RETRY;
  });

const requireOperation = async ({ definitions, store }: Deps, id: string, signal: AbortSignal) => {
  const record = (await store.list(signal)).find((candidate) => candidate.id === id);
  const definition = record && definitions.get(record.kind);
  if (record !== undefined && definition !== undefined) return { record, definition };
  throw new AppError('NOT_FOUND', {
    message: `operation ${id} does not exist`,
    hint: advice`Run ${step('list-tasks')}.`,
  });
};

const applyUpdate = (before: OperationRecord, update: Update<OperationData>, nowMs: number): Edit => {
  const record = withProgress(before, update, nowMs);
  if (update.step === undefined) return { record, also: update.also };
  const attempt = record.attempt + Number(record.state === 'stopped');
  return { record: { ...enterStep(record, update.step, nowMs), attempt, failure: null }, also: update.also };
};

const createKind = <Data extends OperationData>(
  deps: Deps,
  definition: OperationDefinition<Data>,
): OperationKind<Data> => {
  const parse = (record: OperationRecord) => toOperation(definition, record);
  const selectOwn = (records: readonly OperationRecord[]) =>
    records.filter(({ kind }) => kind === definition.kind).map(parse);
  return {
    start: async (request, prepare) => parse(await startOperation(deps, { ...request, definition }, prepare)),
    listOpen: async (read) => selectOwn(await deps.store.listOpen(read)),
    list: async (signal) => selectOwn(await deps.store.list(signal)),
    update: async (id, decide, signal) => {
      const edit = (record: OperationRecord) => {
        const update = decide(parse(record));
        return update && applyUpdate(record, update, deps.clock.now());
      };
      return parse(await modify(deps, { definition, id, signal }, edit));
    },
    toTask: (operation) => describeOperation(definition, operation),
  };
};

/** The functions that change an operation throw `FORBIDDEN` unless its definition allows the caller to. */
const createApi = (deps: Deps) => {
  const { clock, definitions, store } = deps;
  const authorize = async (id: string, { actor, audit, signal }: Caller) => {
    const { record, definition } = await requireOperation(deps, id, signal);
    if (!mayChangeOperation(definition, record, actor))
      requirePermission(actor, getChangePermission(definition), `the operation ${record.kind}`);
    const project = getOperationProject(definition, record);
    audit.change({ target: record.title, ...(project !== null && { subject: { id, project } }) });
    return { definition, id, signal };
  };
  return {
    /** Returns the project of an operation, or null if it belongs to the cluster or does not exist. */
    findProject: async (id: string, signal: AbortSignal): Promise<string | null> => {
      const record = (await store.list(signal)).find((candidate) => candidate.id === id);
      const definition = record && definitions.get(record.kind);
      return record && definition ? getOperationProject(definition, record) : null;
    },
    /** Lists the open and the recent operations that the caller's scopes and `includes` admit, newest first. */
    list: async (
      caller: JobCaller,
      signal: AbortSignal,
      includes: (project: string | null, startedAtMs: number) => boolean = () => true,
    ): Promise<Task[]> =>
      (await store.list(signal)).flatMap((record) => {
        const definition = definitions.get(record.kind);
        const isVisible = definition !== undefined && scopeAllows(caller.scopes, definition.access.scope);
        return isVisible && includes(getOperationProject(definition, record), record.startedAtMs)
          ? [describeOperation(definition, record, caller)]
          : [];
      }),
    /** Starts a kind that declares `request`. Throws `INVALID_INPUT` for any other kind, and like `startOperation`. */
    start: async ({ kind, input }: StartOperationInput, mutation: Caller): Promise<Task> => {
      const definition = definitions.get(kind);
      const request = definition?.request;
      if (definition === undefined || request === undefined) {
        const kinds = [...definitions.values()].flatMap((other) => (other.request ? other.kind : []));
        throw new AppError('INVALID_INPUT', {
          message: `the kind of the operation must be one of ${kinds.join(', ')}`,
        });
      }
      requirePermission(mutation.actor, getChangePermission(definition), `the operation ${kind}`);
      const record = await startOperation(deps, { definition, mutation }, () => request(input, mutation));
      mutation.audit.change({ target: record.title });
      return describeOperation(definition, record);
    },
    /** Requests the cancellation. Throws `NOT_FOUND`, or `CONFLICT` if the operation cannot be canceled now. */
    cancel: async (id: string, mutation: Caller): Promise<Task> => {
      const target = await authorize(id, mutation);
      const { definition } = target;
      const record = await modify(deps, target, (current) => {
        if (!canCancel(definition, current)) return null;
        const canceled = { ...current, isCanceled: true, failure: null };
        // No step can act while the operation is stopped, so the request may change the step.
        return {
          record: current.state === 'stopped' ? enterUndo(canceled, { definition, nowMs: clock.now() }) : canceled,
        };
      });
      if (!record.isCanceled) throw createStateError(definition, record, 'canceled');
      return describeOperation(definition, record);
    },
    /** Continues a paused or stopped operation. A running one is left as it is. Throws `NOT_FOUND` or `CONFLICT`. */
    resume: async ({ id, allowDowntime }: ResumeOperationInput, mutation: Caller): Promise<Task> => {
      const target = await authorize(id, mutation);
      const { definition, signal } = target;
      const record = await modify(deps, target, async (current) => {
        if (!canResume(definition, current)) return null;
        const update = await definition.resume?.(toOperation(definition, current), { allowDowntime, signal });
        return applyUpdate(current, { step: current.step, ...update }, clock.now());
      });
      if (record.state !== 'running' && record.state !== 'succeeded')
        throw createStateError(definition, record, 'resumed');
      return describeOperation(definition, record);
    },
  };
};

const createStateError = ({ steps }: OperationDefinition, record: OperationRecord, action: string): AppError => {
  const reason = isTaskOpen(record)
    ? `while it is ${steps[record.step]?.title}`
    : `because it has ended (${record.state})`;
  return new AppError('CONFLICT', {
    message: `the ${record.title} cannot be ${action} ${reason}`,
    hint: advice`Run ${step('show-task', record.id)} to see its state.`,
  });
};
