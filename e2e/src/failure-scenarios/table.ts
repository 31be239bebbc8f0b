// Formats failure scenarios for the documentation.

import type { ScenarioDescription, Topic } from './scenario';

const escapeCell = (text: string): string => text.replaceAll('|', '\\|').replaceAll('<', '&lt;').replaceAll('\n', ' ');

/** Messages show commands in double quotes. This converts those commands to Markdown code spans. */
export const formatCommands = (text: string): string =>
  text.replaceAll(
    /"((?:sudo|quorated?|journalctl|systemctl|timedatectl|chronyc|dmesg|date|ip address)\b[^"]*)"/g,
    '`$1`',
  );

const renderRow = ({ name, fault, expected, manualAction }: ScenarioDescription): string => {
  const action = manualAction === null ? 'None' : formatCommands(manualAction);
  return `| ${escapeCell(fault)} | ${escapeCell(expected)} | ${escapeCell(action)} | \`${name}\` |`;
};

/** Renders docs/concepts/failure-scenarios.md, with one table for each topic. */
export const renderScenarioDocs = (topics: readonly Topic[]): string => {
  const sections = topics.map(({ name, title, scenarios }) =>
    [
      `## ${title}`,
      '',
      '| Scenario | Expected behavior | Manual action | Test name |',
      '|---|---|---|---|',
      ...scenarios.map(renderRow),
      '',
      `The tests of this section are in the file \`${name}.e2e.ts\`.`,
    ].join('\n'),
  );
  const count = topics.reduce((sum, { scenarios }) => sum + scenarios.length, 0);
  const testing = `Each of the ${count} scenarios is an automated test that runs against real replicas. In a source checkout,
\`npm run test:release -- failure-scenarios\` runs them. The systemd scenarios run with \`npm run test:release -- systemd\`.`;
  return `${[INTRODUCTION, testing, ...sections].join('\n\n')}\n`;
};

const INTRODUCTION = `# Failure scenarios

<!-- Generated from e2e/src/failure-scenarios/topics. Do not edit. Change the sources and run e2e/src/failure-scenarios/table.test.ts with UPDATE_DOCS=1. -->

This page describes how a three-replica cluster responds to common failures, and whether an operator must act. As a
rule, if a replica's local state conflicts with that of a healthy majority, the majority takes precedence.
[Exit reasons](../reference/exit-reasons.md) lists the situations in which a replica exits or stops its etcd member.`;
