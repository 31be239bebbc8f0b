import { expect, it } from 'vitest';
import { filterBySearch } from './search';

const rows = [
  ['Grace', 'operator'],
  ['ada', 'admin', null],
  ['a.b', 'viewer'],
];
const find = (search: string | undefined) => filterBySearch(rows, search, (row) => row).map(([name]) => name);

it('finds rows that contain every word, in any order, field and case', () => {
  expect(find('OPER grace')).toEqual(['Grace']);
  expect(find('grace admin')).toEqual([]);
});

it('matches words literally, and not in null fields or across fields', () => {
  expect([find('.'), find('null'), find('adaadmin')]).toEqual([['a.b'], [], []]);
});

it('returns all rows for an empty search', () => {
  for (const search of [undefined, '', '  ']) expect(find(search)).toHaveLength(3);
});
