export type Block = { readonly language: string; readonly note: string; readonly text: string; readonly line: number };
export declare const readDocuments: (dir?: string) => ReadonlyMap<string, string>;
export declare const findCodeBlocks: (text: string) => readonly Block[];
export declare const stripCodeBlocks: (text: string) => string;
export declare const COMING_FROM_PAGE: string;
export declare const findTableCommands: (text: string) => readonly string[];
