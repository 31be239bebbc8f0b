import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ServedPublic, servePublic } from '../testing/serve-public';
import { restOperations } from './operations';

type Operation = {
  operationId: string;
  security?: unknown[];
  parameters?: { name: string; in: string; required: boolean; schema: Record<string, unknown> }[];
  requestBody?: unknown;
  responses: Record<string, unknown>;
};
type Document = { openapi: string; paths: Record<string, Record<string, Operation>> };

let served: ServedPublic;
let document: Document;
beforeAll(async () => {
  served = await servePublic();
  document = (await (await fetch(`${served.url}/openapi.json`)).json()) as Document;
});
afterAll(() => served.close());

/** Dashboard and tRPC are not REST; HEAD and OPTIONS follow from GET. */
const isDocumented = ({ method, url }: { method: string; url: string }): boolean =>
  method !== 'HEAD' && method !== 'OPTIONS' && url !== '/' && !url.startsWith('/trpc');

describe('the OpenAPI document', () => {
  it('lists exactly the routes that are served', () => {
    const routes = served.routes
      .filter(isDocumented)
      .map(({ method, url }) => `${method} ${url.replaceAll(/:(\w+)/g, '{$1}')}`);
    const documented = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    );
    expect(documented.sort()).toEqual([...new Set(routes)].sort());
  });

  it('can be read by generators of clients: every reference leads somewhere, and no parameter is there twice', () => {
    const references = [...JSON.stringify(document).matchAll(/"\$ref":"([^"]+)"/g)].map(([, to]) => to);
    expect(new Set(references)).toEqual(new Set(['#/components/schemas/Problem', '#/components/responses/Problem']));
    for (const { parameters = [] } of Object.values(document.paths).flatMap((methods) => Object.values(methods))) {
      const names = parameters.map(({ name }) => name.replaceAll('-', '').toLowerCase());
      expect(new Set(names).size).toBe(names.length);
    }
  });

  it('is of version 3.1 and names each operation once', () => {
    const ids = Object.values(document.paths).flatMap((methods) =>
      Object.values(methods).map((operation) => operation.operationId),
    );
    expect(document.openapi).toBe('3.1.0');
    expect(new Set(ids).size).toBe(ids.length);
  });

  it('asks for a bearer secret everywhere but on health routes, itself and what one needs to sign in', () => {
    const open = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.entries(methods).flatMap(([method, operation]) =>
        operation.security?.length === 0 ? [`${method} ${path}`] : [],
      ),
    );
    expect(open.filter((one) => !/ \/(api|healthz|readyz|v1\/health|openapi)/.test(one)).sort()).toEqual([
      'get /v1/ca/successor',
      'get /v1/session/start',
      'post /v1/session',
      'post /v1/session/oidc/finish',
      'post /v1/session/oidc/start',
      'post /v1/session/passkey/finish',
      'post /v1/session/passkey/start',
      'post /v1/session/setup',
      'post /v1/session/transfer',
    ]);
  });

  it('names role and scope of each call', () => {
    expect(document.paths['/v1/nodes/join-tokens']?.['post']).toMatchObject({
      'x-quorate-access': 'admission',
      'x-quorate-scope': 'join-tokens',
    });
    expect(document.paths['/v1/session/end']?.['post']).toMatchObject({
      'x-quorate-access': 'self',
      security: [{ bearer: [] }, { sessionCookie: [] }],
    });
  });

  it('says of an alias what it stands for, with a name of its own', () => {
    const own = document.paths['/v1/jobs/{id}']?.['get'];
    const alias = document.paths['/v1/tasks/{id}']?.['get'];
    expect([own?.operationId, alias?.operationId]).toEqual(['jobs.show', 'jobs.show:tasks']);
    expect(alias).toMatchObject({ description: expect.stringContaining('Alias of GET /v1/jobs/{id}.') });
    expect({ ...alias, operationId: '', description: '' }).toEqual({ ...own, operationId: '', description: '' });
    expect(Object.keys(document.paths['/v1/tasks'] ?? {}).sort()).toEqual(['get', 'post']);
  });

  it('declares every parameter of every path, and inputs as they are written, not as they are parsed', () => {
    for (const { rest, pathParams } of restOperations()) {
      const operation = document.paths[rest.path]?.[rest.method.toLowerCase()];
      const inPath = operation?.parameters
        ?.filter((parameter) => parameter.in === 'path')
        .map((parameter) => parameter.name);
      expect(inPath).toEqual(pathParams);
      expect(Object.keys(operation?.responses ?? {})).toEqual([String(rest.status), 'default']);
    }
    expect(document.paths['/v1/cluster/members/{id}']?.['delete']).toMatchObject({
      parameters: [
        { name: 'id', in: 'path', required: true },
        { name: 'force', in: 'query', required: false, schema: { type: 'boolean', default: false } },
        { name: 'Idempotency-Key', in: 'header', required: false },
      ],
    });
    expect(document.paths['/v1/cluster/members/{id}']?.['delete']?.requestBody).toBeUndefined();
    expect(document.paths['/v1/nodes/join-tokens']?.['post']?.requestBody).toMatchObject({
      required: true,
      content: {
        'application/json': {
          schema: {
            properties: { kind: { enum: ['cluster', 'node'] }, ttl: { type: 'string' } },
            required: ['kind'],
            additionalProperties: false,
          },
        },
      },
    });
  });
});
