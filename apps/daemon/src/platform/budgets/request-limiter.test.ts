import { readFileSync } from 'node:fs';
import { toAppError } from '@quorate/core/errors/app-error';
import { BUDGET_NAMES, type BudgetOverrides } from '@quorate/core/projects/budgets';
import { describe, expect, it } from 'vitest';
import { createRequestLimiter, type Slot } from './request-limiter';

const member = (name: string, ...projects: string[]) => ({
  name,
  budgetOwner: name,
  projectRoles: Object.fromEntries(projects.map((project) => [project, 'developer'])),
});

const setUp = (budgets: Readonly<Record<string, BudgetOverrides>>) => {
  const time = { nowMs: 0 };
  const limiter = createRequestLimiter({
    clock: { monotonic: () => time.nowMs },
    getProject: (name) => ({ name, spec: { budgets: budgets[name] ?? {} } }),
  });
  /** Opens a request for the caller's first project. */
  const open = (caller: ReturnType<typeof member>, slot: Slot | null = null) => {
    let admission: ReturnType<typeof limiter.enter> = null;
    try {
      admission = limiter.enter(caller, slot);
      admission?.enterProject(Object.keys(caller.projectRoles)[0] ?? '');
      return { admission, error: null };
    } catch (error) {
      admission?.leave();
      return { admission: null, error: toAppError(error) };
    }
  };
  const countAdmitted = (...args: Parameters<typeof open>): number =>
    Array.from({ length: 1_000 }, () => open(...args)).filter(({ error }) => error === null).length;
  return { time, limiter, open, countAdmitted };
};

describe('the request rate', () => {
  it('gives each user half of the budget, and all users together the whole', () => {
    const { countAdmitted } = setUp({ shop: { requestsPerMinute: 120 } });
    expect(['ada', 'bob', 'eve'].map((name) => countAdmitted(member(name, 'shop')))).toEqual([30, 30, 0]);
    expect(countAdmitted(member('joe', 'blog'))).toBe(600);
  });

  it('names the budget, and admits a request after the delay in the error', () => {
    const { time, open, countAdmitted } = setUp({ shop: { requestsPerMinute: 120 } });
    const ada = member('ada', 'shop');
    countAdmitted(ada);
    expect(open(ada).error).toMatchObject({
      code: 'RATE_LIMITED',
      hint: expect.stringContaining('quorate project set shop --budget requestsPerMinute=LIMIT'),
      data: { budget: 'requestsPerMinute', limit: 60, retryAfterSeconds: 1 },
    });
    time.nowMs = 900;
    expect(open(ada).error).not.toBeNull();
    time.nowMs = 1_000;
    expect(open(ada).error).toBeNull();
  });

  it('does not limit a caller without a budget owner', () => {
    expect(setUp({}).limiter.enter({ name: 'admin', projectRoles: {} }, 'watches')).toBeNull();
  });
});

describe('open requests', () => {
  it('free their slot once', () => {
    const { open, countAdmitted } = setUp({ shop: { openRequests: 4 } });
    const ada = member('ada', 'shop');
    const { admission } = open(ada, 'watches');
    expect(countAdmitted(ada, 'consoles')).toBe(1);
    admission?.leave();
    admission?.leave();
    expect(countAdmitted(ada, 'consoles')).toBe(1);
  });

  it('of many projects cannot lock out another project', () => {
    const { countAdmitted } = setUp({});
    const counts = Array.from({ length: 9 }, (_, index) => countAdmitted(member(`u${index}`, `p${index}`), 'consoles'));
    expect(counts).toEqual([64, 64, 32, 16, 8, 4, 2, 2, 2]);
  });
});

it('has every budget in the guide', () => {
  const guide = readFileSync(new URL('../../../../../docs/guides/projects.md', import.meta.url), 'utf8');
  expect(BUDGET_NAMES.filter((name) => !guide.includes(`| \`${name}\` |`))).toEqual([]);
});
