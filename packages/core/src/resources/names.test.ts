import { expect, it } from 'vitest';
import { getLocalName, getProjectOf, toFullName } from './names';

it.each([
  { name: 'web', project: 'default', fullName: 'web', owner: 'default' },
  { name: 'web', project: 'shop', fullName: 'web.shop', owner: 'shop' },
  { name: 'web.blog', project: 'shop', fullName: 'web.blog', owner: 'blog' },
  { name: 'web.default', project: 'shop', fullName: 'web', owner: 'default' },
])('resolves $name in the project $project to $fullName', ({ name, project, fullName, owner }) => {
  expect(toFullName(name, project)).toBe(fullName);
  expect(getProjectOf(fullName)).toBe(owner);
  expect(getLocalName(fullName)).toBe('web');
});
