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

it('does not take a dot in the name of an image or a node for a project', () => {
  expect(getProjectOf('debian.shop', 'image')).toBe('default');
  expect(getProjectOf('host.shop', 'nodes')).toBe('default');
  expect(toFullName('debian-12.5', 'shop', 'image')).toBe('debian-12.5@shop');
  expect(toFullName('debian-12.5@default', 'shop', 'images')).toBe('debian-12.5');
});
