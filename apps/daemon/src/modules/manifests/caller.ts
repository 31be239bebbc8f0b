/** Calls the ordinary API procedures in process, with the identity of the user who applies a manifest. */

import type { Consequence } from '@quorate/core/api/consequences';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { lazy } from '@quorate/kit/lazy';
import { callTRPCProcedure } from '@trpc/server';
import type * as z from 'zod';
import type { Actor } from '../../platform/rpc/actor';
import { type ApiContext, t } from '../../platform/rpc/init';
import { toInputError } from '../../platform/rpc/input-error';
import { listProcedures } from '../../platform/rpc/introspect';
import { authorizeCall } from '../../platform/rpc/procedures';
import type { ProjectScope } from '../../platform/rpc/project-scope';
import type { ApiServices } from '../../platform/rpc/services';
import { fromTrpcError } from '../../platform/rpc/trpc-error';
import { certificatesRoutes } from '../certificates/routes';
import { clusterRoutes } from '../cluster/routes';
import { hostsRoutes } from '../hosts/routes';
import { jobsRoutes } from '../jobs/routes';
import { monitoringRoutes } from '../monitoring/routes';
import { networksRoutes } from '../networks/routes';
import { projectsRoutes } from '../projects/routes';
import { settingsRoutes } from '../settings/routes';
import { storageRoutes } from '../storage/routes';
import { vmBackupsRoutes } from '../vm-backups/routes';
import { vmsRoutes } from '../vms/routes';
import type { Step } from './kind-handler';

/** The context of a request to one of the manifest routes. */
export type ManifestRequest = ApiContext & {
  readonly actor: Actor;
  readonly services: ApiServices;
  readonly projects: ProjectScope;
  readonly signal: AbortSignal;
};

type RunOptions = {
  readonly project: string | null;
  readonly manifestSet: string | undefined;
  /** The consequences of the whole manifest, which the user has accepted. */
  readonly consequences: readonly Consequence[];
};

const getRouter = lazy(() =>
  t.router({
    ...jobsRoutes,
    ...clusterRoutes,
    ...certificatesRoutes,
    ...settingsRoutes,
    ...monitoringRoutes,
    ...storageRoutes,
    ...projectsRoutes,
    ...networksRoutes,
    ...vmBackupsRoutes,
    ...vmsRoutes,
    ...hostsRoutes,
  }),
);
const getDeclarations = lazy(() => new Map(listProcedures(getRouter()).map((entry) => [entry.procedure, entry])));

/** Throws `INTERNAL` for a procedure of a module that `getRouter` does not list. */
export const getDeclaration = (procedure: string) => {
  const declaration = getDeclarations().get(procedure);
  if (declaration === undefined) throw new AppError('INTERNAL', { message: `unknown procedure ${procedure}` });
  return declaration;
};

/** Creates the caller for one request. In its methods, `project` is null for a resource of the cluster. */
export const createCaller = (request: ManifestRequest) => {
  const authorize = ({ procedure, input }: Step, project: string | null) =>
    authorizeCall({ ...request, project }, getDeclaration(procedure).meta, input);
  const denials = new Map<string, Promise<AppError | null>>();
  return {
    /** Returns the error with which a procedure would deny access to a resource, or null. */
    findDenial: (procedure: string, name: string, project: string | null): Promise<AppError | null> => {
      // Roles apply to whole projects, so one result is valid for all resources of a project.
      const key = `${procedure} ${project ?? name}`;
      const denial =
        denials.get(key) ??
        authorize({ procedure, input: { name } }, project).then(
          () => null,
          (error: unknown) => (isAppError(error, 'FORBIDDEN') ? error : Promise.reject(error)),
        );
      denials.set(key, denial);
      return denial;
    },
    /** Throws if the procedure would deny the call or reject its input. Changes nothing. */
    validate: async (step: Step, project: string | null): Promise<void> => {
      const { input } = await authorize(step, project);
      for (const schema of getDeclaration(step.procedure).inputs) {
        const { error } = (schema as z.ZodType).safeParse(input);
        if (error !== undefined) throw toInputError(error);
      }
    },
    /** Runs a mutation, including its access checks and its audit entry. Throws AppError. */
    run: (step: Step, { project, manifestSet, consequences }: RunOptions) =>
      callTRPCProcedure({
        router: getRouter(),
        path: step.procedure,
        type: 'mutation',
        ctx: {
          ...request,
          project,
          actor: { ...request.actor, manifestSet },
          idempotencyKey: null,
          isInnerCall: true,
          reviewedConsequences: consequences,
        },
        // Procedures expect JSON, which has no undefined fields.
        getRawInput: async () => JSON.parse(JSON.stringify(step.input)),
        signal: request.signal,
        batchIndex: 0,
      }).catch((error: unknown) => Promise.reject(fromTrpcError(error))) as Promise<unknown>,
  };
};
export type Caller = ReturnType<typeof createCaller>;
