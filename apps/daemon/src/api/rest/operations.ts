// Derives the REST operations from the procedure declarations. The REST routes, the OpenAPI document, the API reference
// and the client types are all generated from this list.

import type { AccessRule, ProjectRole, RequiredScope } from '@quorate/core/access/role';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { ResourceKind } from '@quorate/core/api/resources';
import { AppError } from '@quorate/core/errors/app-error';
import type { TRPCProcedureType } from '@trpc/server';
import * as z from 'zod';
import type { RestMeta } from '../../platform/rpc/init';
import { getRequiredProjectRole } from '../../platform/rpc/project-access';
import { getRequiredScope } from '../../platform/rpc/route-scopes';
import { declaredProcedures } from '../router';

/** A procedure as the REST API exposes it. */
export type RestOperation = {
  /** The dotted name, such as "cluster.removeMember". It is also the OpenAPI operation ID. */
  readonly procedure: string;
  readonly type: TRPCProcedureType;
  readonly rest: RestMeta & Required<Pick<RestMeta, 'status'>>;
  /** The primary path if this operation is an alias, or else null. */
  readonly aliasOf: string | null;
  readonly access: AccessRule;
  /** The project role that also gives access, or null if only a cluster role does. */
  readonly projectRole: ProjectRole | null;
  /** Whether the operation uses the `Quorate-Project` header. */
  readonly acceptsProject: boolean;
  /** The scope that a scoped API token must have, or null if any token is accepted. */
  readonly scope: RequiredScope | null;
  /** Whether the session cookie is accepted instead of a bearer token. */
  readonly acceptsCookie: boolean;
  /** The input schema, or null if the operation takes no input. */
  readonly input: z.ZodObject | null;
  /** The schema of the response, or of each event of a subscription. */
  readonly output: z.ZodType;
  /** The names of the path parameters, in order. */
  readonly pathParams: readonly string[];
};

/**
 * Returns all REST operations, including aliases, in the order of the router. Procedures that are available only on the
 * admin socket are omitted.
 *
 * @throws AppError `INTERNAL` if a declaration is incomplete, so that the mistake is found at startup.
 */
export const restOperations = (): readonly RestOperation[] =>
  declaredProcedures().flatMap((definition) => {
    const { procedure, meta } = definition;
    const { rest, access } = meta;
    if (rest === undefined && meta.localOnly === true) return [];
    const output = rest?.events ?? definition.output;
    const pathParams = rest === undefined ? [] : parsePathParams(rest.path);
    const [declared] = definition.inputs;
    const isFilter =
      (definition.type === 'subscription' || declared instanceof z.ZodOptional) && pathParams.length === 0;
    const input = isFilter ? toFilterSchema(declared) : declared;
    if (rest === undefined || access === undefined || !(output instanceof z.ZodType))
      throw declarationError(procedure, 'must declare access, meta.rest and an output schema');
    if (input !== undefined && !(input instanceof z.ZodObject))
      throw declarationError(procedure, 'must have an object as its input');
    const operation = {
      procedure,
      type: definition.type,
      rest: { ...rest, status: rest.status ?? 200 },
      aliasOf: null,
      access,
      projectRole: getRequiredProjectRole(meta),
      acceptsProject: typeof meta.project === 'object',
      scope: getRequiredScope(meta),
      acceptsCookie: meta.acceptsCookie === true,
      input: input ?? null,
      output,
      pathParams,
    };
    return [operation, ...(rest.aliases ?? []).map((path) => createAlias(operation, path))];
  });

/**
 * Returns the filter fields of a stream or list as a schema, or undefined if there are none. `lastEventId` is omitted
 * because it is sent as a header.
 */
const toFilterSchema = (input: unknown): z.ZodObject | undefined => {
  const unwrapped = input instanceof z.ZodOptional ? input.unwrap() : input;
  const fields =
    unwrapped instanceof z.ZodObject ? Object.entries(unwrapped.shape).filter(([name]) => name !== 'lastEventId') : [];
  return fields.length === 0 ? undefined : z.strictObject(Object.fromEntries(fields));
};

/** Returns a copy of an operation at another path. Throws `INTERNAL` if the two paths have different parameters. */
const createAlias = (operation: RestOperation, path: `/v1/${string}`): RestOperation => {
  if (parsePathParams(path).join() !== operation.pathParams.join())
    throw declarationError(operation.procedure, `has an alias with different path parameters (${path})`);
  return { ...operation, rest: { ...operation.rest, path }, aliasOf: operation.rest.path };
};

/**
 * Lists the kinds of resources for the generators. `typeName` is the name of a kind's type in the OpenAPI document and
 * in the client package, such as "Vm" or "SecurityGroup".
 */
export const listResourceKinds = (): readonly (ResourceKind & { readonly typeName: string })[] =>
  Object.values<ResourceKind>(RESOURCE_KINDS).map((kind) => ({
    ...kind,
    typeName: kind.plural
      .replace(/ies$/, 'y')
      .replace(/s$/, '')
      .replaceAll(/(?:^|-)(.)/g, (_, letter: string) => letter.toUpperCase()),
  }));

/** Describes who may call an operation, for the generated documentation. */
export const describeAccess = ({
  access,
  scope,
  projectRole,
}: Pick<RestOperation, 'access' | 'scope'> & Partial<RestOperation>): string => {
  if (access === 'open') return 'Requires no authentication.';
  if (access === 'self') return 'Available to any authenticated caller.';
  if (access === 'admission')
    return `Requires the role set in \`membership.admission_role\` (admin by default). A scoped API token must have the ${scope} scope.`;
  if (scope === 'unscoped') return `Requires the ${access} role. API tokens with scopes are rejected.`;
  const alternative = projectRole ? `, or the ${projectRole} role in the project` : '';
  return `Requires the ${access} role${alternative}.${scope === null ? '' : ` A scoped API token must have the ${scope} scope.`}`;
};

const parsePathParams = (path: string): readonly string[] =>
  [...path.matchAll(/\{(\w+)\}/g)].map((match) => match[1] ?? '');

const declarationError = (procedure: string, problem: string): AppError =>
  new AppError('INTERNAL', { message: `the procedure ${procedure} ${problem}` });
