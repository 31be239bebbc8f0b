import { expect, it } from 'vitest';
import { searched } from './search';

const rows = [
  ['Grace', 'operator'],
  ['ada', 'admin', null],
  ['a.b', 'viewer'],
];
const find = (search: string | undefined) => searched(rows, search, (row) => row).map(([name]) => name);

it('finds those that hold every word, in any order, text and case', () => {
  expect(find('OPER grace')).toEqual(['Grace']);
  expect(find('grace admin')).toEqual([]);
});

it('takes words as they are, and finds nothing in what is absent', () => {
  expect([find('.'), find('null'), find('adaadmin')]).toEqual([['a.b'], [], []]);
});

it('leaves all where there is no word', () => {
  for (const search of [undefined, '', '  ']) expect(find(search)).toHaveLength(3);
});
