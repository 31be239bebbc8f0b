/** Runs the guide's script for separate UPSs. Shell functions replace every program that could stop a host. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { repoRoot } from '../harness/paths';

const FAKES = `timeout() { shift; "$@"; }
upsc() { printenv "STATUS_\${1##*.}"; }
quorate() { echo "$1 $2"; }
systemctl() { echo "$1"; }`;

it.each([
  [['OB LB', 'OL', 'OL CHRG'], 'poweroff\n'],
  // The second host is already off, so the first one would take the quorum with it.
  [['OB LB', '', 'OL'], 'cluster shutdown\npoweroff\n'],
  [['', 'OB CAL', 'CAL OB'], 'poweroff\n'],
  [['FSD OB LB', 'OL', 'OB DISCHRG'], 'cluster shutdown\npoweroff\n'],
])('with the UPS states %j, the script runs %j', (states, expected) => {
  const guide = readFileSync(`${repoRoot()}/docs/guides/cluster-shutdown.md`, 'utf8');
  const script = /^total=0[^`]+/m.exec(guide)?.[0];
  const variables = states.map((state, index) => `export STATUS_${11 + index}='${state}'`);
  expect(execFileSync('/bin/sh', ['-c', [...variables, FAKES, script].join('\n')], { encoding: 'utf8' })).toBe(
    expected,
  );
});
