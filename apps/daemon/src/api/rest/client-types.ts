/**
 * Generates the type declarations of the `quorate-client` npm package from the procedures' schemas. The output is plain
 * TypeScript, so users of the package do not need zod, tRPC or this repository.
 */
import { errorTable } from '@quorate/core/errors/codes';
import * as z from 'zod';
import { describeAccess, listResourceKinds, type RestOperation, restOperations } from './operations';

type Schema = z.core.JSONSchema.JSONSchema | boolean;
type Tree = { [name: string]: Tree | RestOperation };

/** Renders the part of the package's `index.d.ts` that follows the declarations from `published.ts`. */
export const renderClientTypes = (): string => {
  const api: Tree = {};
  for (const operation of restOperations()) {
    if (operation.aliasOf !== null) continue;
    const names = operation.procedure.split('.');
    let node = api;
    for (const name of names.slice(0, -1)) {
      const child = (node[name] ?? {}) as Tree;
      node[name] = child;
      node = child;
    }
    node[names.at(-1) ?? ''] = operation;
  }
  const resources = listResourceKinds().map((kind) => ({
    ...kind,
    text: renderType(toJsonSchema(kind.resourceSchema, 'output')),
  }));
  const apiText = resources.reduce((result, { text, typeName }) => result.replaceAll(text, typeName), renderTree(api));
  return [
    `export type ErrorCode = ${union(Object.keys(errorTable).map((code) => JSON.stringify(code)))};`,
    '',
    ...resources.map(
      ({ kind, typeName, text }) =>
        `${renderComment(`A resource of the kind ${kind}.`)}export type ${typeName} = ${text};\n`,
    ),
    '/** All API procedures, grouped by resource. */',
    `export type QuorateApi = ${apiText};`,
    '',
    '/** Creates a client. Throws INVALID_INPUT if an endpoint is missing or invalid. */',
    'export declare const createQuorateClient: (options: QuorateClientOptions) => QuorateClient<QuorateApi>;',
    "/** Converts anything thrown by a call to a QuorateError. `data.requestId` identifies the request in the replica's log. */",
    'export declare const toClientError: (thrown: unknown) => QuorateError<ErrorCode>;',
    '/** Runs jobs of custom kinds until the signal aborts. Resolves after all unfinished jobs have been released. */',
    'export declare const runWorker: (options: WorkerOptions) => Promise<void>;',
    '/** Creates a typed queue for the jobs of one kind. Sends no request. */',
    'export declare const createQueue: CreateQueue;',
    '/** Starts a worker that runs the jobs of a queue until you close the worker. */',
    'export declare const createWorker: CreateWorker;',
    "/** Adds a queue's validation to a handler, for the `kinds` of `runWorker`. */",
    'export declare const createHandler: CreateHandler;',
    '/** Throw this error from a handler to fail the job without further attempts. */',
    'export declare class NonRetryableError extends Error {',
    '  constructor(message: string, options?: { readonly code?: string; readonly hint?: string; readonly cause?: unknown });',
    '  readonly isFinal: true;',
    '  readonly code: string;',
    '  readonly hint: string | undefined;',
    '}',
    '',
  ].join('\n');
};

const renderTree = (tree: Tree): string =>
  `{\n${Object.entries(tree)
    .map(([name, part]) =>
      isOperation(part)
        ? `${renderComment(`${part.rest.summary}. ${describeAccess(part)}`)}readonly ${name}: ${renderProcedure(part)};`
        : `readonly ${name}: ${renderTree(part)};`,
    )
    .join('\n')}\n}`;

const isOperation = (part: Tree | RestOperation): part is RestOperation => typeof part.procedure === 'string';

const renderProcedure = ({ type, input, output }: RestOperation): string => {
  const outputType = renderType(toJsonSchema(output, 'output'));
  // REST sends the position to resume from in the Last-Event-ID header, but the client takes it as input.
  const emptyInput =
    type === 'subscription' ? '{ readonly lastEventId?: string | undefined } | undefined' : 'undefined';
  const inputType = input === null ? emptyInput : renderInput(toJsonSchema(input, 'input'));
  return `${{ query: 'Query', mutation: 'Mutation', subscription: 'Subscription' }[type]}<${inputType}, ${outputType}>`;
};

/** Renders an input type. The input is optional if it has no required fields. */
const renderInput = (schema: Schema): string => {
  const text = renderType(schema);
  return typeof schema === 'object' && (schema.required ?? []).length === 0 ? `${text} | undefined` : text;
};

const toJsonSchema = (schema: z.ZodType, io: 'input' | 'output'): Schema =>
  z.toJSONSchema(schema, { io, unrepresentable: 'any' });

const renderType = (schema: Schema): string => {
  if (typeof schema === 'boolean') return 'unknown';
  if (schema.title === 'Json') return 'Json';
  if (schema.const !== undefined) return JSON.stringify(schema.const);
  if (schema.enum !== undefined) return union(schema.enum.map((value) => JSON.stringify(value)));
  const variants = schema.anyOf ?? schema.oneOf;
  if (variants !== undefined) return union(variants.map(renderType));
  if (schema.allOf !== undefined) return schema.allOf.map((part) => `(${renderType(part)})`).join(' & ');
  switch (schema.type) {
    case 'integer':
      return 'number';
    case 'array':
      return Array.isArray(schema.prefixItems)
        ? `readonly [${schema.prefixItems.map(renderType).join(', ')}]`
        : `readonly (${schema.items === undefined || Array.isArray(schema.items) ? 'unknown' : renderType(schema.items)})[]`;
    case 'object':
      return renderObject(schema);
    case undefined:
      return 'unknown';
    default:
      return Array.isArray(schema.type) ? union(schema.type) : schema.type;
  }
};

const renderObject = ({ properties = {}, required = [], additionalProperties }: Exclude<Schema, boolean>): string => {
  const fields = Object.entries(properties);
  if (fields.length === 0)
    return `{ readonly [key: string]: ${additionalProperties === undefined || additionalProperties === false ? 'never' : renderType(additionalProperties)} }`;
  const lines = fields.map(([name, schema]) => {
    const key = /^[A-Za-z_$][\w$]*$/.test(name) ? name : JSON.stringify(name);
    const docComment =
      typeof schema === 'object' && schema.description !== undefined ? renderComment(schema.description) : '';
    return `${docComment}readonly ${key}${required.includes(name) ? '' : '?'}: ${renderType(schema)}${required.includes(name) ? '' : ' | undefined'};`;
  });
  return `{\n${lines.join('\n')}\n}`;
};

const renderComment = (text: string): string => `/** ${text.replaceAll('*/', '* /')} */\n`;

const union = (variants: readonly string[]): string => [...new Set(variants)].join(' | ');
