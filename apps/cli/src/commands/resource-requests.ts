/** The API requests that every kind of resource has. Each function validates its request before it connects. */
import type { ResourceKind, ResourceOf } from '@quorate/core/api/resources';
import type * as z from 'zod';
import { getRouter } from '../client';
import type { Session } from '../session';
import { validateInput } from './command';
import { printWarnings } from './vm-task';

type Change<Kind extends ResourceKind> = {
  readonly spec: z.input<Kind['updateSchema']> extends { spec?: infer Spec } ? Spec : unknown;
  readonly metadata?: Partial<{ labels: Record<string, string>; description: string | undefined }>;
};

/** @throws AppError `INVALID_INPUT` if the name is invalid, or `NOT_FOUND`. */
export const getResource = async <Kind extends ResourceKind>(session: Session, kind: Kind, name: string) => {
  const input = validateInput<z.ZodType>(kind.namedSchema, { name }, kind.command);
  const client = await session.connect();
  const resource = await client.request(kind.resourceSchema, (api, call) =>
    getRouter(api, kind).get.query(input, call),
  );
  return resource as ResourceOf<Kind>;
};

/** Creates a resource of a kind that needs no job for that, and prints the warnings of the response. */
export const createResource = <Kind extends ResourceKind>(
  session: Session,
  kind: Kind,
  request: z.input<Kind['createSchema']>,
) => save(session, kind, { operation: 'create', request });

/** Sends an update that does not depend on the current resource, and prints the warnings of the response. */
export const updateResource = <Kind extends ResourceKind>(
  session: Session,
  kind: Kind,
  request: z.input<Kind['updateSchema']>,
) => save(session, kind, { operation: 'update', request });

/**
 * Reads a resource, and writes back what `change` returns.
 * @throws AppError `CONFLICT` if another request has changed the resource in between.
 */
export const editResource = async <Kind extends ResourceKind>(
  session: Session,
  { kind, name }: { readonly kind: Kind; readonly name: string },
  change: (current: ResourceOf<Kind>) => Change<Kind>,
) => {
  const current = await getResource(session, kind, name);
  const { spec, metadata } = change(current);
  const request = { name, metadata: { ...metadata, resourceVersion: current.metadata.resourceVersion }, spec };
  return save(session, kind, { operation: 'update', request });
};

const save = async <Kind extends ResourceKind>(
  session: Session,
  kind: Kind,
  { operation, request }: { readonly operation: 'create' | 'update'; readonly request: unknown },
) => {
  const verb = operation === 'create' ? 'create' : 'set';
  validateInput<z.ZodType>(kind[`${operation}Schema`], request, `${kind.command} ${verb}`);
  const client = await session.connect();
  const saved = await client.request(kind.savedSchema, (api, call) =>
    getRouter(api, kind)[operation].mutate(request, call),
  );
  printWarnings(session, saved as Parameters<typeof printWarnings>[1]);
  return saved as ResourceOf<Kind>;
};
