/**
 * Lists the procedures of a tRPC router with their declarations.
 *
 * tRPC has no public API for this, so this module reads its `_def` fields. No other module may read them. The test
 * next to this file fails if an update of tRPC changes their shape.
 */
import type { AnyTRPCProcedure, AnyTRPCRouter, TRPCProcedureType } from '@trpc/server';
import type { ProcedureMeta } from './init';

export type ProcedureDeclaration = {
  /** The dotted path of the procedure, such as "cluster.removeMember". */
  readonly procedure: string;
  readonly type: TRPCProcedureType;
  /** The merged arguments of all `.meta()` calls. */
  readonly meta: ProcedureMeta;
  /** The schemas passed to `.input()`, in call order. */
  readonly inputs: readonly unknown[];
  /** The schema passed to `.output()`, or undefined if there is none. */
  readonly output: unknown;
};

/** Returns the procedures of `router` and of its nested routers, in declaration order. */
export const listProcedures = (router: AnyTRPCRouter): readonly ProcedureDeclaration[] => {
  // At run time this record is flat and keyed by dotted path, although tRPC types it as nested.
  const procedures: Readonly<Record<string, AnyTRPCProcedure>> = router._def.procedures;
  return Object.entries(procedures).map(([procedure, { _def: definition }]) => ({
    procedure,
    type: definition.type,
    meta: (definition.meta as ProcedureMeta | undefined) ?? {},
    inputs: definition.inputs,
    output: (definition as { output?: unknown }).output,
  }));
};
