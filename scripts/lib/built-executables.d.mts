export declare const builtExecutables: () => Promise<{ quorated: string; quorate: string }>;
