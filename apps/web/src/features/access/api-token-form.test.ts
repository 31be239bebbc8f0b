import { SCOPES } from '@quorate/core/access/role';
import { CreateApiTokenInputSchema } from '@quorate/core/api/access';
import { describe, expect, it } from 'vitest';
import { describeScopes, lifetimes, scopeLabels, toCreateTokenInput } from './api-token-form';

describe('API token form', () => {
  it.each(lifetimes.map(({ value }) => value))(
    'produces input that the API accepts for the lifetime %s',
    (lifetime) => {
      const input = CreateApiTokenInputSchema.strict().parse(
        toCreateTokenInput({ name: ' deploy ', role: 'operator', scopes: null, lifetime }),
      );
      expect(input).toMatchObject({ name: 'deploy', role: 'operator' });
      expect(input.ttl === null).toBe(lifetime === 'never');
    },
  );

  it('includes scopes only if the token is limited to specific scopes', () => {
    expect(toCreateTokenInput({ name: 'a', role: 'viewer', scopes: null, lifetime: '1d' })).not.toHaveProperty(
      'scopes',
    );
    expect(toCreateTokenInput({ name: 'a', role: 'viewer', scopes: ['events'], lifetime: '1d' }).scopes).toEqual([
      'events',
    ]);
    expect(describeScopes(null)).toBe('All scopes');
    expect(describeScopes(['events', 'jobs'])).toBe('Events, Jobs');
  });

  it('has a label for every scope', () => expect(Object.keys(scopeLabels).toSorted()).toEqual([...SCOPES].toSorted()));
});
