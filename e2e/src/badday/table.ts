import type { Seen, Topic } from './bad-day';

const cell = (text: string): string => text.replaceAll('|', '\\|').replaceAll('<', '&lt;').replaceAll('\n', ' ');

/** The page docs/concepts/failure-scenarios.md: every topic with its rows. */
export const renderBadDays = (topics: readonly Topic[]): string => {
  const parts = topics.map(({ name, about, rows }) => {
    const lines = rows.map((row) => `| ${cell(row.injected)} | ${cell(row.promised)} | ${cell(row.by)} | \`${row.name}\` |`);
    return [
      `## ${about}`,
      '',
      '| What happens | What is promised | Who brings it back | `npm run badday --` |',
      '|---|---|---|---|',
      ...lines,
      '',
      `All of them: \`npm run badday -- ${name}\`.`,
    ].join('\n');
  });
  const count = topics.reduce((sum, { rows }) => sum + rows.length, 0);
  return `${INTRODUCTION}\n\n${count} days; each row is played on real replicas by \`npm run badday\`, and by the name in its last column alone.\n\n${parts.join('\n\n')}\n`;
};

const INTRODUCTION = `# Failure scenarios

<!-- Generated from e2e/src/badday/days by the test e2e/src/badday/table.test.ts. Do not edit: change the rows and run it with UPDATE_DOCS=1. -->

What ordinary misfortunes of hosts do to a cluster, and what brings it back. The rule behind all of them: a living quorum outranks any single replica, file,
answer or moment. Why a replica ends, or stops its etcd, is listed in [endings](../reference/exit-reasons.md).`;

/** What was seen, for a terminal. */
export const renderSeen = ({ row, outcome, seen, seconds }: Seen): string =>
  [
    `${outcome === 'kept' ? 'kept  ' : 'BROKEN'}  ${row.name}  (${seconds.toFixed(1)} s)`,
    `  injected  ${row.injected}`,
    `  promised  ${row.promised}`,
    `  seen      ${seen}`,
  ].join('\n');
