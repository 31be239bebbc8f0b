import { SCOPES } from '@quorate/core/access/role';
import { CreateApiTokenInputSchema } from '@quorate/core/api/access';
import { describe, expect, it } from 'vitest';
import { describeScopes, lifetimes, scopeWords, toCreateInput } from './api-token-form';

describe('a new API token', () => {
  it.each(lifetimes.map(({ value }) => value))('is taken by the daemon with the lifetime %s', (lifetime) => {
    const input = CreateApiTokenInputSchema.strict().parse(
      toCreateInput({ name: ' deploy ', role: 'operator', scopes: null, lifetime }),
    );
    expect(input).toMatchObject({ name: 'deploy', role: 'operator' });
    expect(input.ttl === null).toBe(lifetime === 'never');
  });

  it('names its scopes only where it is narrowed', () => {
    expect(toCreateInput({ name: 'a', role: 'viewer', scopes: null, lifetime: '1d' })).not.toHaveProperty('scopes');
    expect(toCreateInput({ name: 'a', role: 'viewer', scopes: ['events'], lifetime: '1d' }).scopes).toEqual(['events']);
    expect(describeScopes(null)).toBe('All scopes');
    expect(describeScopes(['events', 'jobs'])).toBe('Events, Jobs');
  });

  it('can be narrowed to every noun there is', () =>
    expect(Object.keys(scopeWords).toSorted()).toEqual([...SCOPES].toSorted()));
});
