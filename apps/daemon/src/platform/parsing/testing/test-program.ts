import { serveParsers } from '../serve-parsers';
import { testParser } from './test-parser';

serveParsers([testParser]);
