import { expect, it } from 'vitest';
import { getLocalName, isFullNameIn, parseFullName, toFullName } from './names';

it.each([
  { name: 'web', project: 'default', fullName: 'web', owner: 'default' },
  { name: 'web', project: 'shop', fullName: 'web.shop', owner: 'shop' },
  { name: 'web.blog', project: 'shop', fullName: 'web.blog', owner: 'blog' },
  { name: 'web.default', project: 'shop', fullName: 'web', owner: 'default' },
])('resolves $name in the project $project to $fullName', ({ name, project, fullName, owner }) => {
  expect(toFullName(name, project)).toBe(fullName);
  expect(parseFullName(fullName)).toEqual({ name: 'web', project: owner });
  expect(isFullNameIn(fullName, owner)).toBe(true);
  expect(getLocalName(fullName)).toBe('web');
});

it.each([
  ['web.shop', 'blog'],
  ['web.shop', 'default'],
  ['web', 'shop'],
  ['web.default', 'default'],
])('does not accept %s as a full name in the project %s', (fullName, project) => {
  expect(isFullNameIn(fullName, project)).toBe(false);
});

it('does not take a dot in the name of an image or a node for a project', () => {
  expect(parseFullName('debian.shop', 'image').project).toBe('default');
  expect(parseFullName('host.shop', 'nodes').project).toBe('default');
  expect(toFullName('debian-12.5', 'shop', 'image')).toBe('debian-12.5@shop');
  expect(toFullName('debian-12.5@default', 'shop', 'images')).toBe('debian-12.5');
});
