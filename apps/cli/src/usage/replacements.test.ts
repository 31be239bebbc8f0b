import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { createProgram } from '../program';
import { runCommand } from '../testing/run-command';
import { REPLACEMENTS, withReplacementHint } from './replacements';

const program = await createProgram(() => async () => undefined, { out: () => undefined });
const run = (line: string) => runCommand(line.split(' '));
const getHint = (line: string, code: 'INVALID_INPUT' | 'NOT_FOUND' | 'NO_QUORUM' = 'INVALID_INPUT'): string => {
  program.args = line.split(' ');
  return withReplacementHint(new AppError(code, { message: 'failed', hint: 'unchanged' }), program).hint;
};

describe('a command of another product', () => {
  const verbs = [
    ['add', 'quorate host add'],
    ['init', 'quorated init --user NAME'],
    ['list', 'quorate cluster member list'],
    ['remove', 'quorate cluster member remove MEMBER'],
    ['restore-from-db', 'quorate cluster restore apply BACKUP'],
    ['transfer-leadership', 'quorate cluster leader --transfer'],
    ['enroll', 'quorate host add'],
    ['active', 'quorate cluster status --virtual-ip'],
    ['dump', 'quorate cluster status --json'],
    ['failOverSafe', 'quorate cluster check --failover'],
    ['id', 'quorate cluster status'],
    ['peers', 'quorate cluster member list'],
    ['state', 'quorate cluster status'],
    ['passive', 'quorate cluster member drain MEMBER'],
    ['begin-downtime', 'quorate cluster member drain MEMBER'],
    ['register-candidate', 'quorate cluster member set MEMBER --leadership preferred'],
  ];

  it.each(verbs)('"%s" names "%s" after every prefix, in any letter case', (verb, command) => {
    for (const prefix of ['cluster', 'agent cluster', 'ops cluster', 'ha', 'system ha', 'cluster ha', '-c'])
      for (const line of [`${prefix} ${verb}`, `${prefix} ${verb} n1`.toUpperCase()])
        expect(getHint(line), line).toContain(`Run "${command}" instead.`);
  });

  it.each([
    ['agent cluster add --voter=false tls:n4:1280', 'quorate host add'],
    ['cluster add tls:n2:1280', 'quorate host add'],
    ['--context lab cluster Transfer-Leadership', 'quorate cluster leader --transfer'],
    ['restore-from-db /tmp/backup.db', 'quorate cluster restore apply BACKUP'],
    ['system ha leader', 'quorate cluster leader'],
    ['cluster ha state', 'quorate cluster status'],
    ['system active', 'quorate cluster member drain MEMBER'],
    ['-c begin-downtime', 'quorate cluster member drain MEMBER'],
    ['users token ada ttl 3y', 'quorate token create NAME --role viewer'],
  ])('"%s" fails, and names "%s"', async (line, command) => {
    expect(await run(line)).toMatchObject({ status: 64, err: expect.stringContaining(`Run "${command}" instead.`) });
  });

  it('does not print the password that "enroll" takes', async () => {
    const { err } = await run('system ha enroll https://n2:8092 ada s3cret --json');
    expect(JSON.stringify(JSON.parse(err))).toContain('quorate host add');
    expect(err).not.toContain('s3cret');
  });
});

describe('a command that 0.6.0 removed', () => {
  it.each([
    ['cluster member promote n2', 'Run "quorate cluster member set --voter MEMBER" instead.'],
    ['cluster leader transfer n2', 'Run "quorate cluster leader --transfer" instead.'],
    ['host maintenance start n2', 'Run "quorate host maintenance HOST" instead.'],
    ['restore status', 'Run "quorate cluster restore status" instead.'],
    ['account 2fa enable', 'Run "quorate account 2fa --enable" instead.'],
    ['audit list', 'Did you mean "quorate cluster audit list"?'],
    ['backup policy set --interval 1h', 'quorate cluster backup policy set'],
    ['cluster shutdown --cancel', 'quorate task cancel TASK'],
    ['host add --max-uses 2', 'Did you mean --count?'],
  ])('"%s" gets a hint', async (line, hint) => {
    expect((await run(line)).err).toContain(hint);
  });

  it('gets its hint if the verb was taken for a name that does not exist', () => {
    expect(getHint('host maintenance end', 'NOT_FOUND')).toContain('"quorate host maintenance --end"');
    expect(getHint('host maintenance end', 'NO_QUORUM')).toBe('unchanged');
  });
});

describe('the table of replacements', () => {
  it('reaches every row, so no row is repeated or has become a command', () => {
    const missed = REPLACEMENTS.flatMap(([typed, command]) =>
      typed.split(', ').filter((line) => !getHint(line).includes(`Run "${command}" instead.`)),
    );
    expect(missed).toEqual([]);
  });

  it.each(['remove web', 'add web', 'cluster leader --bogus', 'cluster ha', 'vm create version'])(
    'keeps the hint for "%s"',
    (line) => {
      expect(getHint(line)).toBe('unchanged');
    },
  );
});

describe('restore', () => {
  it.each(['restore', 'restore quorate-20260606T031500Z.db', 'restore backup.db --dry-run'])(
    '"%s" points to the restore of the cluster',
    async (line) => {
      expect((await run(line)).err).toContain('run "quorate cluster restore apply BACKUP"');
    },
  );

  it.each(['restore 0123456789abcdef --strat', 'restore --undo'])('"%s" refers only to VMs', async (line) => {
    expect((await run(line)).err).not.toContain('cluster restore');
  });

  it.each(['/var/backups/quorate-20260606T031500Z.db', 'backup.db', '--dry-run ./etcd.snapshot'])(
    'of the cluster from the file "%s" names the import',
    async (file) => {
      expect((await run(`cluster restore apply ${file}`)).err).toContain('"quorate cluster backup import FILE"');
    },
  );
});
