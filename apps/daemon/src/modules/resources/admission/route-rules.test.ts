import { describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { resolveProjects } from '../../../platform/rpc/project-access';
import type { ApiServices } from '../../../platform/rpc/services';
import { BY_NETWORK } from './route-rules';

describe('the rule for an existing network', () => {
  const list = async () => ({ items: [], unreadable: ['lan', 'default.shop'] });
  const services = { networks: { list } } as unknown as ApiServices;
  const authorize = (role: Actor['role'], name: string) => {
    const actor = { name: 'ada', role, projectRoles: { default: 'developer', shop: 'developer' } } as unknown as Actor;
    const request = { actor, services, signal: new AbortController().signal };
    return resolveProjects(request, { access: 'admin', project: BY_NETWORK }, { name });
  };

  it.each(['lan', 'default.shop'])('admits only an administrator to the unreadable network %s', async (name) => {
    await expect(authorize('member', name)).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(authorize('admin', name)).resolves.toMatchObject({ input: { name } });
  });

  it('admits a developer to the other networks of the project', () =>
    expect(authorize('member', 'back.shop')).resolves.toMatchObject({ input: { name: 'back.shop' } }));
});
