/** The default theme of VitePress, with adjustments for wide tables. */
import theme from 'vitepress/theme';
import './style.css';

export default theme;
