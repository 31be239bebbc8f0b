// Tests the project check with malicious names. `main/project-access.int.test.ts` tests it with the real routes.

import { describe, expect, it } from 'vitest';
import type { Actor } from './actor';
import type { ProjectRule } from './init';
import { NEW_NAME, resolveProjects } from './project-access';
import type { ApiServices } from './services';

const NEW_IMAGE: ProjectRule = { names: [NEW_NAME, 'spec.vm'], kind: 'images' };
const SHOP = { shop: 'developer', zebra: 'viewer' };
const BOTH = { shop: 'developer', zebra: 'developer' };

/** Resolves a request with the header `Quorate-Project: shop`. */
const resolve = (input: object, projectRoles: object = SHOP, rule = NEW_IMAGE) => {
  const actor = { name: 'ada', role: 'member', projectRoles } as Actor;
  const request = { actor, services: {} as ApiServices, project: 'shop', signal: new AbortController().signal };
  return resolveProjects(request, { access: 'operator', project: rule }, input);
};

describe('the project check of a new resource', () => {
  it('resolves nested names in the declared project, without changing the request', async () => {
    const request = { metadata: { name: 'v1.2', project: 'zebra' }, spec: { vm: 'web', disk: 1 } };
    const { input, projects } = await resolve(request, BOTH);
    expect(input).toEqual({ metadata: { name: 'v1.2@zebra', project: 'zebra' }, spec: { vm: 'web.zebra', disk: 1 } });
    expect([projects.current, projects.includes('shop'), request.spec.vm]).toEqual(['zebra', false, 'web']);
  });

  it.each([
    ['a', 'shop'],
    ['a@zebra', 'zebra'],
  ])('adds the project to the metadata of %s', async (name, project) => {
    expect((await resolve({ metadata: { name } }, BOTH)).input).toMatchObject({ metadata: { project } });
  });

  it.each([
    { metadata: { name: 'a', project: 'zebra' } },
    { metadata: { name: 'a', project: 'default' } },
    { metadata: { name: 'a', project: 'constructor' } },
    { metadata: { name: 'a@zebra' } },
    { metadata: { name: 'a@zebra', project: 'shop' } },
    { metadata: { name: 'a@default', project: 'shop' } },
    { metadata: { name: 'a' }, spec: { vm: 'web.zebra' } },
    { metadata: { name: ['a'] }, spec: { vm: 'web.zebra' } },
  ])('denies a project without the developer role: %j', (input) =>
    expect(resolve(input)).rejects.toMatchObject({ code: 'FORBIDDEN' }),
  );

  it.each([
    { metadata: { name: 'a@shop', project: 'zebra' } },
    { metadata: { name: 'a@zebra', project: 'shop' } },
    { metadata: { name: 'a', project: 'zebra' }, spec: { vm: 'web.shop' } },
    { metadata: { name: 'a@shop@zebra' } },
    ...['', 'shop@zebra', ['zebra'], { name: 'zebra' }, 1, null].map((project) => ({
      metadata: { name: 'a', project },
    })),
  ])('rejects names that do not identify one project: %j', (input) =>
    expect(resolve(input, BOTH)).rejects.toMatchObject({ code: 'INVALID_INPUT' }),
  );

  it.each([{ metadata: null }, { metadata: 'a@zebra' }, { metadata: [{ name: 'a' }] }, { metadata: { name: ['a'] } }])(
    'leaves a value of the wrong type for the schema to reject: %j',
    async (input) => expect((await resolve(input)).input).toEqual(input),
  );

  it('checks the declared project of a name that would otherwise be shared', async () => {
    const rule = { names: [NEW_NAME], isShared: () => true };
    expect((await resolve({ metadata: { name: 'lan' } }, SHOP, rule)).input).toEqual({ metadata: { name: 'lan' } });
    await expect(resolve({ metadata: { name: 'lan', project: 'zebra' } }, SHOP, rule)).rejects.toMatchObject({
      code: 'FORBIDDEN',
    });
  });
});
