import type { AccessRule, Scope } from '@quorate/core/access/role';
import { AppError } from '@quorate/core/errors/app-error';
import type { TRPCProcedureType } from '@trpc/server';
import { z } from 'zod';
import { type RestMeta, restTags } from '../../platform/rpc/init';
import { listProcedures, type ProcedureDeclaration } from '../../platform/rpc/introspect';
import { appRouter } from '../router';

/** One procedure as REST shows it. */
export type RestOperation = {
  /** "cluster.removeMember": also the operation id of the OpenAPI document. */
  readonly procedure: string;
  readonly type: TRPCProcedureType;
  readonly rest: RestMeta;
  /** The path that this one stands for; null when it is the call's own. */
  readonly aliasOf: string | null;
  readonly access: AccessRule;
  /** What an API token with scopes must be scoped for; null: any will do. */
  readonly scope: Scope | null;
  /** True when the session cookie will do, too. */
  readonly acceptsCookie: boolean;
  /** Null when it takes nothing. */
  readonly input: z.ZodObject | null;
  /** Of the answer, or of each event of a subscription. */
  readonly output: z.ZodType;
  /** Names in the path, in order. */
  readonly pathParams: readonly string[];
};

/** Every procedure with what it declares, dotted names. */
export const declaredProcedures = (): readonly ProcedureDeclaration[] => listProcedures(appRouter);

/**
 * All procedures with a REST shape, in the order of the router; the others are served on the admin socket alone. Throws INTERNAL when a
 * declaration is incomplete: at start, not at a request.
 */
export const restOperations = (): readonly RestOperation[] =>
  declaredProcedures().flatMap((definition) => {
    const { procedure, meta } = definition;
    const { rest, access } = meta;
    if (rest === undefined && meta.localOnly === true) return [];
    const output = rest?.events ?? definition.output;
    const pathParams = rest === undefined ? [] : pathParamsOf(rest.path);
    const [declared] = definition.inputs;
    const isFilter =
      (definition.type === 'subscription' || declared instanceof z.ZodOptional) && pathParams.length === 0;
    const input = isFilter ? filterOf(declared) : declared;
    if (rest === undefined || access === undefined || !(output instanceof z.ZodType))
      throw incomplete(procedure, 'must declare access, meta.rest and an output schema');
    if (input !== undefined && !(input instanceof z.ZodObject))
      throw incomplete(procedure, 'must have an object as its input');
    const scope = access === 'open' || access === 'self' ? null : (meta.scope ?? restTags[rest.tag]);
    const operation = {
      procedure,
      type: definition.type,
      rest,
      aliasOf: null,
      access,
      scope,
      acceptsCookie: meta.acceptsCookie === true,
      input: input ?? null,
      output,
      pathParams,
    };
    return [operation, ...(rest.aliases ?? []).map((path) => aliased(operation, path))];
  });

/** What narrows a stream or a list, if anything does. Where a stream goes on stands in a header. */
const filterOf = (input: unknown): z.ZodObject | undefined => {
  const given = input instanceof z.ZodOptional ? input.unwrap() : input;
  const fields =
    given instanceof z.ZodObject ? Object.entries(given.shape).filter(([name]) => name !== 'lastEventId') : [];
  return fields.length === 0 ? undefined : z.strictObject(Object.fromEntries(fields));
};

/** The same call at another path. Throws INTERNAL when that path lacks what the call needs, or asks for more. */
const aliased = (operation: RestOperation, path: `/v1/${string}`): RestOperation => {
  if (pathParamsOf(path).join() !== operation.pathParams.join())
    throw incomplete(operation.procedure, `has an alias with different path parameters (${path})`);
  return { ...operation, rest: { ...operation.rest, path }, aliasOf: operation.rest.path };
};

/** Who may call it, for the documents. */
export const accessWords = ({ access, scope }: Pick<RestOperation, 'access' | 'scope'>): string => {
  if (access === 'open') return 'Requires no authentication.';
  if (access === 'self') return 'Available to any authenticated caller.';
  if (access === 'admission')
    return `Requires the role set in \`membership.admission_role\` (admin by default). A scoped API token must have the ${scope} scope.`;
  return `Requires the ${access} role.${scope === null ? '' : ` A scoped API token must have the ${scope} scope.`}`;
};

const pathParamsOf = (path: string): readonly string[] =>
  [...path.matchAll(/\{(\w+)\}/g)].map((match) => match[1] ?? '');

const incomplete = (procedure: string, what: string): AppError =>
  new AppError('INTERNAL', { message: `the procedure ${procedure} ${what}` });
