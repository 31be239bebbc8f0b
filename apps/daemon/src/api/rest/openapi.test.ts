import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ServedPublic, servePublic } from '../testing/serve-public';
import { listResourceKinds, restOperations } from './operations';

type Operation = {
  operationId: string;
  security?: unknown[];
  parameters?: { name: string; in: string; required: boolean; schema: Record<string, unknown> }[];
  requestBody?: unknown;
  responses: Record<string, unknown>;
};
type Document = { openapi: string; paths: Record<string, Record<string, Operation>>; components: { schemas: object } };

let served: ServedPublic;
let document: Document;
beforeAll(async () => {
  served = await servePublic();
  document = (await (await fetch(`${served.url}/openapi.json`)).json()) as Document;
});
afterAll(() => served.close());

/** The document omits the dashboard, the downloads and tRPC, which are not REST, and HEAD and OPTIONS routes. */
const isDocumented = ({ method, url }: { method: string; url: string }): boolean =>
  method !== 'HEAD' && method !== 'OPTIONS' && url !== '/' && !/^\/(trpc|downloads)/.test(url);

describe('OpenAPI document', () => {
  it('lists exactly the routes that are served', () => {
    const routes = served.routes
      .filter(isDocumented)
      .map(({ method, url }) => `${method} ${url.replaceAll(/:(\w+)/g, '{$1}')}`);
    const documented = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    );
    expect(documented.sort()).toEqual([...new Set(routes)].sort());
  });

  it('has no dangling references or duplicate parameters, which would break client generators', () => {
    const references = [...JSON.stringify(document).matchAll(/"\$ref":"([^"]+)"/g)].map(([, target]) => target);
    const schemas = Object.keys(document.components.schemas).map((name) => `#/components/schemas/${name}`);
    expect(new Set(references)).toEqual(new Set([...schemas, '#/components/responses/Problem']));
    for (const { parameters = [] } of Object.values(document.paths).flatMap((methods) => Object.values(methods))) {
      const names = parameters.map(({ name }) => name.replaceAll('-', '').toLowerCase());
      expect(new Set(names).size).toBe(names.length);
    }
  });

  it('names the schema of each kind of resource', () => {
    for (const { plural, typeName } of listResourceKinds())
      expect(document.paths[`/v1/${plural}/{name}`]?.['get']?.responses['200']).toMatchObject({
        content: { 'application/json': { schema: { $ref: `#/components/schemas/${typeName}` } } },
      });
  });

  it('uses OpenAPI 3.1 and has unique operation IDs', () => {
    const ids = Object.values(document.paths).flatMap((methods) =>
      Object.values(methods).map((operation) => operation.operationId),
    );
    expect(document.openapi).toBe('3.1.0');
    expect(new Set(ids).size).toBe(ids.length);
  });

  it('requires a bearer token except for health checks, the document itself, the manifest schema, sign-in and CA discovery', () => {
    const open = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.entries(methods).flatMap(([method, operation]) =>
        operation.security?.length === 0 ? [`${method} ${path}`] : [],
      ),
    );
    expect(open.filter((route) => !/ \/(api|healthz|readyz|v1\/health|openapi)/.test(route)).sort()).toEqual([
      'get /v1/ca/successor',
      'get /v1/manifests/schema',
      'get /v1/session/start',
      'post /v1/session',
      'post /v1/session/oidc/finish',
      'post /v1/session/oidc/start',
      'post /v1/session/passkey/finish',
      'post /v1/session/passkey/start',
      'post /v1/session/setup',
      'post /v1/session/transfer',
      'post /v1/setup/join',
      'post /v1/setup/recover',
      'post /v1/setup/status',
    ]);
  });

  it('states the required role and scope of each operation', () => {
    expect(document.paths['/v1/nodes/join-tokens']?.['post']).toMatchObject({
      'x-quorate-access': 'admission',
      'x-quorate-scope': 'join-tokens',
    });
    expect(document.paths['/v1/session/end']?.['post']).toMatchObject({
      'x-quorate-access': 'self',
      security: [{ bearer: [] }, { sessionCookie: [] }],
    });
  });

  it('describes an alias like the original operation, with its own operation ID', () => {
    const original = document.paths['/v1/jobs/{id}']?.['get'];
    const alias = document.paths['/v1/tasks/{id}']?.['get'];
    expect([original?.operationId, alias?.operationId]).toEqual(['jobs.show', 'jobs.show:tasks']);
    expect(alias).toMatchObject({ description: expect.stringContaining('Alias of GET /v1/jobs/{id}.') });
    expect({ ...alias, operationId: '', description: '' }).toEqual({ ...original, operationId: '', description: '' });
    expect(Object.keys(document.paths['/v1/tasks'] ?? {}).sort()).toEqual(['get', 'post']);
  });

  it('declares every path parameter, and describes inputs before zod transforms them', () => {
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
