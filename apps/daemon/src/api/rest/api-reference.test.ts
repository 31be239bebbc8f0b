import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { readEnvironment } from '@quorate/kit/environment';
import { expect, it } from 'vitest';
import { renderApiReference } from './api-reference';
import { listResourceKinds, restOperations } from './operations';

it('matches docs/reference/api.md (run with UPDATE_DOCS=1 to regenerate the page)', async () => {
  const path = fileURLToPath(new URL('../../../../../docs/reference/api.md', import.meta.url));
  if (readEnvironment().UPDATE_DOCS === '1') await writeFile(path, renderApiReference());
  expect(await readFile(path, 'utf8')).toBe(renderApiReference());
});

it('has a valid example for each request that creates or changes a resource', () => {
  const sections = renderApiReference().split('\n### ');
  const procedures = listResourceKinds().flatMap(({ router }) =>
    ['create', 'update', 'setMetadata'].map((verb) => `${router}.${verb}`),
  );
  for (const { procedure, rest, input, aliasOf } of restOperations()) {
    if (!procedures.includes(procedure) || aliasOf !== null) continue;
    const section = sections.find((text) => text.startsWith(`${rest.method} ${rest.path}\n`)) ?? '';
    const [, body = '', name] = / -d '(.*)' https:\S+?\/v1\/[a-z-]+(?:\/([^/\s]+))?/.exec(section) ?? [];
    expect(input?.safeParse({ ...JSON.parse(body), ...(name && { name }) }).error, procedure).toBeUndefined();
  }
});

it('names every required field in the example of each request', () => {
  const sections = renderApiReference().split('\n### ');
  const missing = restOperations().flatMap(({ procedure, rest, input }) => {
    const section = sections.find((text) => text.startsWith(`${rest.method} ${rest.path}\n`)) ?? '';
    const example = /^curl .*/m.exec(section)?.[0];
    if (example === undefined) return [];
    const required = input?.safeParse({}).error?.issues.flatMap(({ path }) => path.slice(0, 1).map(String)) ?? [];
    const isNamed = (field: string): boolean =>
      rest.path.includes(`{${field}}`) || example.includes(`"${field}":`) || example.includes(`${field}=`);
    return required.filter((field) => !isNamed(field)).map((field) => `${procedure}: ${field}`);
  });
  expect(missing).toEqual([]);
});
