import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { createElement } from 'react';
import { renderToStaticMarkup } from 'react-dom/server';
import { describe, expect, it } from 'vitest';
import { unconfirmedChangesQuery } from '../lib/unconfirmed-changes';
import { UnconfirmedChangesBanner } from './unconfirmed-changes-banner';

const renderApplied = (procedure: string): string => {
  const client = new QueryClient();
  client.setQueryData(unconfirmedChangesQuery.queryKey, [{ idempotencyKey: 'key', procedure, result: 'applied' }]);
  return renderToStaticMarkup(createElement(QueryClientProvider, { client }, createElement(UnconfirmedChangesBanner)));
};

describe('the banner for a change that was applied after its dialog was closed', () => {
  it('says how to replace a secret that was never shown', () => {
    expect(renderApplied('joinTokens.create')).toContain('Revoke the token and create a new one.');
  });

  it('only confirms a change that returned no secret', () => {
    expect(renderApplied('vms.create')).toContain('was applied.</p>');
  });
});
