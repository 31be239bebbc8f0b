/** docs/reference/exit-reasons.md, generated: every way in which a replica ends by itself, or stops its etcd. */
import { type Ending, endings } from '@quorate/core/endings/endings';

const SECTIONS: readonly { readonly ends: Ending['ends']; readonly title: string }[] = [
  { ends: 'process', title: 'The process ends' },
  { ends: 'run', title: 'The replica stops and begins anew, in the same process' },
  { ends: 'etcd', title: 'Only etcd stops, while the daemon says why' },
];

/** The whole page. */
export const renderEndingsReference = (): string => {
  const rows = Object.entries(endings as Readonly<Record<string, Ending>>);
  const cell = (text: string) => text.replaceAll('|', '\\|').replaceAll('<', '&lt;');
  const sections = SECTIONS.map(({ ends, title }) => {
    const lines = rows
      .filter(([, ending]) => ending.ends === ends)
      .map(([name, { when, decidedBy, lasts, backBy }]) => `| \`${name}\` | ${[when, decidedBy, lasts, backBy].map(cell).join(' | ')} |`);
    return [`## ${title}`, '', '| Name in the log | When | Who decides it | For how long | What brings it back |', '|---|---|---|---|---|', ...lines].join(
      '\n',
    );
  });
  return `${[INTRODUCTION, ...sections].join('\n\n')}\n`;
};

const INTRODUCTION = `# Exit reasons

<!-- Generated from packages/core/src/endings/endings.ts by the test apps/daemon/src/config/reference.test.ts. Do not edit:
     change the table and run it with UPDATE_DOCS=1. -->

Every way in which a replica ends by itself, or stops its etcd. Nothing else does. A living quorum outranks any single replica, file, answer or moment: what
passes is waited for, and "quorate cluster status" on the host, "systemctl status quorated" and the log say what for. Exit status 78, 77 or 73 is for what a
person has to change on this very host; after any other systemd starts the daemon again.`;
